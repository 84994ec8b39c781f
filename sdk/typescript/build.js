// Checks the types and writes dist/: an ES module, CommonJS, and a script that defines `Millet`, each with its types.

import { execFileSync } from "node:child_process";
import { cpSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { build } from "esbuild";
import { minify } from "terser";
import { privateFields } from "./private-fields.js";

rmSync("dist", { recursive: true, force: true });
execFileSync(process.execPath, ["node_modules/@typescript/native/bin/tsc"], { stdio: "inherit" });
cpSync("dist/esm", "dist/cjs", { recursive: true });
writeFileSync("dist/cjs/package.json", '{ "type": "commonjs" }\n');
const scripts = [
  ["index", "Millet", "millet"],
  ["views", "MilletViews", "millet-views"],
  ["lz4", "MilletLz4", "millet-lz4"],
  ["kit", "MilletKit", "millet-kit"],
  ["webtransport", "MilletWebTransport", "millet-webtransport"],
];
const globals = scripts.map(([entry, name]) => `var ${name}: typeof import("./esm/${entry}.js");`).join(" ");
writeFileSync("dist/millet.d.ts", `export {};\ndeclare global { ${globals} }\n`);

const entries = ["index", "views", "react", "lz4", "channels", "locate", "kit", "webtransport"];
const all = { bundle: true, minify: true, target: "es2018" };
// The client must stay under 10 KB gzipped. So its private fields get short names, and Terser minifies it: its output is
// smaller than esbuild's, but it is too slow to run on every entry point.
const mangleProps = new RegExp(`^(${privateFields("src").join("|")})$`);
const forTerser = { minify: false, minifySyntax: true, keepNames: false, lineLimit: 0, mangleProps };
const settingsOf = (entry) => (entry === "index" ? forTerser : {});

for (const format of ["esm", "cjs"]) {
  // Stack traces keep their names, and debuggers show the sources.
  const readable = { keepNames: true, sourcemap: true, lineLimit: 1000 };
  for (const entry of entries) {
    const files = { entryPoints: [`src/${entry}.ts`], external: ["react"], outdir: `dist/${format}` };
    await build({ ...all, ...readable, ...settingsOf(entry), ...files, format });
  }
  await minifyModule(`dist/${format}/index.js`);
}
const banner = "// @millet/client, Apache-2.0. Generated from sdk/typescript.";
for (const [entry, globalName, file] of scripts) {
  await build({
    ...all,
    ...settingsOf(entry),
    entryPoints: [`src/${entry}.ts`],
    globalName,
    // For loaders that give each script a scope of its own.
    footer: { js: `if(typeof globalThis=="object")globalThis.${globalName}=${globalName};` },
    banner: { js: banner },
    outfile: `dist/${file}.js`,
  });
}
const script = await minify(readFileSync("dist/millet.js", "utf8"), { ecma: 2018, format: { preamble: banner } });
writeFileSync("dist/millet.js", `${script.code}\n`);

/** Minifies a build of the client in place. It keeps the names of functions and classes, and updates the source map. */
async function minifyModule(file) {
  const source = readFileSync(file, "utf8");
  const { code, map } = await minify(source, {
    ecma: 2018,
    toplevel: true,
    keep_fnames: true,
    // esbuild writes `var Name = class`, a name that Terser's `keep_classnames` does not see.
    mangle: { reserved: source.match(/\w+(?= = class )/g) },
    sourceMap: { content: readFileSync(`${file}.map`, "utf8"), includeSources: true, url: "index.js.map" },
    format: { max_line_len: 1000 },
  });
  writeFileSync(file, code);
  writeFileSync(`${file}.map`, map);
}
