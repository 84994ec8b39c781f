// Checks the types and writes dist/: an ES module, CommonJS, and a script that defines `Millet`, each with its types.

import { execFileSync } from "node:child_process";
import { cpSync, rmSync, writeFileSync } from "node:fs";
import { build } from "esbuild";

rmSync("dist", { recursive: true, force: true });
execFileSync(process.execPath, ["node_modules/typescript/bin/tsc"], { stdio: "inherit" });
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
for (const format of ["esm", "cjs"]) {
  const entryPoints = entries.map((entry) => `src/${entry}.ts`);
  // Stack traces keep their names, and debuggers show the sources.
  const readable = { keepNames: true, sourcemap: true, lineLimit: 1000 };
  await build({ ...all, ...readable, format, entryPoints, external: ["react"], outdir: `dist/${format}` });
}
for (const [entry, globalName, file] of scripts) {
  await build({
    ...all,
    entryPoints: [`src/${entry}.ts`],
    globalName,
    // For loaders that give each script a scope of its own.
    footer: { js: `if(typeof globalThis=="object")globalThis.${globalName}=${globalName};` },
    banner: { js: "// @millet/client, Apache-2.0. Generated from sdk/typescript." },
    outfile: `dist/${file}.js`,
  });
}
