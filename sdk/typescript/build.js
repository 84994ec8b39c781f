// Checks the types and writes dist/: an ES module, CommonJS, and a script that defines `Millet`, each with its types.

import { execFileSync } from "node:child_process";
import { cpSync, rmSync, writeFileSync } from "node:fs";
import { build, transform } from "esbuild";

rmSync("dist", { recursive: true, force: true });
execFileSync(process.execPath, ["node_modules/typescript/bin/tsc"], { stdio: "inherit" });
cpSync("dist/esm", "dist/cjs", { recursive: true });
writeFileSync("dist/cjs/package.json", '{ "type": "commonjs" }\n');
writeFileSync("dist/millet.d.ts", 'export {};\ndeclare global { var Millet: typeof import("./esm/index.js"); }\n');

const all = { entryPoints: ["src/index.ts"], bundle: true, target: "es2018" };
for (const format of ["esm", "cjs"]) {
  // The first pass drops the comments, and the second makes the code readable again.
  const { outputFiles } = await build({ ...all, format, minifyWhitespace: true, write: false });
  writeFileSync(`dist/${format}/index.js`, (await transform(outputFiles[0].text)).code);
}
await build({
  ...all,
  globalName: "Millet",
  // For loaders that give each script a scope of its own.
  footer: { js: 'if(typeof globalThis=="object")globalThis.Millet=Millet;' },
  minify: true,
  banner: { js: "// @millet/client, Apache-2.0. Generated from sdk/typescript." },
  outfile: "dist/millet.js",
});
