// The package as it is shipped: size, types, and the samples' copies.

import { deepEqual, equal, ok, rejects } from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { basename, join, resolve } from "node:path";
import { test } from "node:test";
import { runInNewContext } from "node:vm";
import { gzipSync } from "node:zlib";
import { privateFields } from "../private-fields.js";
import { program, scratch } from "./rig.js";

test("no build is over 10 KB gzipped, and there is no dependency", (t) => {
  for (const file of ["millet.js", "esm/index.js", "cjs/index.js"]) {
    const bytes = gzipSync(readFileSync(`dist/${file}`)).length;
    t.diagnostic(`${file}: ${bytes} bytes`);
    ok(bytes <= 10_000);
  }
  equal(JSON.parse(readFileSync("package.json")).dependencies, undefined);
  ok(!readFileSync("package-lock.json").includes('"resolved"'), "the lock file names a registry");
});

test("the modules keep their names for stack traces", async () => {
  for (const sdk of [await import("@millet/client"), createRequire(import.meta.url)("@millet/client")]) {
    for (const [name, exported] of Object.entries(sdk)) equal(exported.name, name);
    await rejects(sdk.connect(""), { error: "bad_options", stack: /at Driver\.run / });
  }
});

test("a private field gets a short name only if nothing else has its name", () => {
  const folder = join(scratch, "fields");
  mkdirSync(join(folder, "inner"), { recursive: true });
  const shared = ["typed", "written", "read", "unpacked", "quoted", "shown", "passed"].map((name) => `private ${name};`);
  const own = "private own; constructor(private given) {} private method() { return this.own; }";
  writeFileSync(join(folder, "a.ts"), `class A { ${shared.join(" ")} ${own} }`);
  const uses = 'interface I { typed: 1 } const { unpacked } = f({ written: x.read }, x["quoted"]);';
  writeFileSync(join(folder, "inner/b.ts"), `${uses} class B { shown; constructor(readonly passed) {} }`);
  deepEqual(privateFields(folder), ["own", "given"]);
});

test("views add under 3 KB to a page, and every build has them", () => {
  const script = readFileSync("dist/millet-views.js", "utf8");
  ok(gzipSync(script).length < 3000);
  const require = createRequire(import.meta.url);
  ok(runInNewContext(script).view && require("@millet/client/views").view && require("@millet/client/react").useView);
});

test("WebTransport adds under 5 KB to a page, and every build has it", () => {
  const script = readFileSync("dist/millet-webtransport.js", "utf8");
  ok(gzipSync(script).length < 5000);
  ok(runInNewContext(script).webTransport && createRequire(import.meta.url)("@millet/client/webtransport").sendNewest);
});

test("the samples and the template have the current build", () => {
  const folders = ["arena/page/sdk", "../ctl/templates/game/web"];
  for (const copy of ["chat/page/millet.js", ...folders.flatMap((folder) => [`${folder}/millet.js`, `${folder}/millet-views.js`])]) {
    ok(readFileSync(`dist/${basename(copy)}`).equals(readFileSync(`../../samples/${copy}`)), "run: npm run sample");
  }
});

test("a copy of the folder builds; generated types fit all three builds, and catch mistakes", () => {
  // Packed and installed as the manual says: in a copy of this folder, with nothing of the repository around it.
  const npm = (cwd, ...args) => execFileSync("npm", [...args, "--offline", "--silent"], { cwd });
  const copy = join(scratch, "copy/of/sdk");
  cpSync(".", copy, { recursive: true, filter: (path) => !["dist", "node_modules"].includes(path) });
  symlinkSync(resolve("node_modules"), join(copy, "node_modules"));
  npm(copy, "pack", "--pack-destination", scratch);
  npm(scratch, "install", "--prefix", ".", "./millet-client-0.1.3.tgz");
  const installed = (file) => readFileSync(join(scratch, "node_modules/@millet/client", file), "utf8");
  for (const file of ["LICENSE", "README.md", ...installed("package.json").match(/\.\/dist\/[^"]+/g)]) ok(installed(file), file);
  equal(installed("LICENSE"), readFileSync("../../LICENSE", "utf8"));
  writeFileSync(join(scratch, "chat.ts"), execFileSync(program("milletctl"), ["sdk", "typescript", "../../samples/chat/src"]));
  const files = ["usage.mts", "usage.cts"];
  for (const file of files) cpSync("test/usage.ts", join(scratch, file));
  // node10 does not read `exports`. TypeScript 6 is the last that has it.
  const compilers = [
    ["tsc", `node16 ${files.join(" ")}`],
    ["tsc6", "commonjs --moduleResolution node10 --ignoreDeprecations 6.0 usage.cts"],
  ];
  for (const [compiler, modules] of compilers) {
    const flags = `--noEmit --strict --skipDefaultLibCheck --target es2020 --lib es2020 --module ${modules}`.split(" ");
    const tsc = spawnSync(process.execPath, [resolve("node_modules/.bin", compiler), ...flags], { cwd: scratch });
    equal(tsc.status, 0, `${tsc.stdout}`);
  }
});
