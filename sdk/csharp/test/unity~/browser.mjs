// The WebGL build of the SDK without Unity: its C# runs on Mono, and its calls into MilletSocket.jslib run in Chromium.

import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { runInNewContext } from "node:vm";
import { csharp } from "../../../cases/csharp.mjs";
import { scratch } from "../../../typescript/test/rig.js";

export const WEBGL = "../../target/clients/csharp/webgl";

/** As Emscripten does, it keeps only the text of each function and of the dependencies that it declares. */
export function link() {
  const library = {};
  runInNewContext(readFileSync("../csharp/src/Internal/MilletSocket.jslib", "utf8"), { mergeInto: Object.assign, LibraryManager: { library } });
  const text = (value) => (typeof value === "object" ? `{${Object.entries(value).map(([key, part]) => `${key}: ${text(part)}`)}}` : `${value}`);
  const names = Object.keys(library).filter((name) => typeof library[name] === "function");
  const needed = new Set(names.flatMap((name) => [name, ...library[`${name}__deps`]]));
  return [...needed].map((name) => `var ${name.replace("$", "")} = ${text(library[name])};`).join("\n");
}

/** Runs in the page. Pointers are above 2 GiB, and after a call its bytes are gone and the heap has a new buffer. */
function defineCall() {
  const [memory, at] = [new WebAssembly.Memory({ initial: 2 ** 15 + 16 }), 2 ** 31];
  globalThis.call = (name, id, length, hex) => {
    const heap = (globalThis.HEAPU8 = new Uint8Array(memory.buffer));
    heap.set(Uint8Array.fromHex(hex), at);
    const result = globalThis[name](...(name.endsWith("Open") ? [] : [id]), at | 0, length) | 0;
    const output = name.endsWith("Receive") ? heap.slice(at, at + Math.abs(result)).toHex() : "";
    heap.fill(0, at, at + length);
    if (hex) memory.grow(0);
    return [result, output];
  };
}

/** An SDK for sdk/cases, whose sockets are those of this page. */
export async function webgl(page) {
  await page.addScriptTag({ content: `${link()}\n(${defineCall})();` });
  const devtools = await page.context().newCDPSession(page);
  const server = createServer((mono) => {
    createInterface(mono).on("error", () => {}).on("line", async (line) => {
      const [name, id, length, hex] = line.split(" ");
      const expression = `call("${name}", ${id}, ${length}, "${hex}")`;
      const { result, exceptionDetails } = await devtools.send("Runtime.evaluate", { expression, returnByValue: true });
      if (exceptionDetails) throw new Error(result.description);
      mono.write(Buffer.concat([Buffer.from(Int32Array.of(result.value[0]).buffer), Buffer.from(result.value[1], "hex")]));
    });
  });
  const [bridge, runtime] = ["bridge", "mono-webgl"].map((name) => join(scratch, name));
  await once(server.listen(bridge), "listening");
  writeFileSync(runtime, `#!/bin/sh\nBRIDGE='${bridge}' LD_PRELOAD=${WEBGL}/bridge.so exec mono ${WEBGL}/Player.dll\n`, { mode: 0o700 });
  const sdk = csharp(runtime);
  return { ...sdk, stop: () => sdk.stop().then(() => server.close()) };
}
