// Makes a project with `milletctl new`, and runs it with `milletctl dev`. Nothing is compiled: a script stands in for
// cargo, and names the example `tap-race`, which has the template's grains.

import { ok } from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { createHmac, randomInt } from "node:crypto";
import { once } from "node:events";
import { appendFileSync, rmSync, writeFileSync } from "node:fs";
import net from "node:net";
import { join } from "node:path";
import { promisify } from "node:util";
import { program, scratch, until } from "../../../sdk/typescript/test/rig.js";

/** A command that takes longer hangs. */
const COMMAND_MS = 600_000;
/** The page, the three forwarded ports, and those of one node. */
const PORTS = 14;
const SECRET = "signs the tokens of these tests' players";

/** A token that the projects' gateways accept. */
export function token(user) {
  const iat = Math.floor(Date.now() / 1000);
  const parts = [{ alg: "HS256" }, { sub: user, aud: "players", iat, exp: iat + 3600 }];
  const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
  return `${signed}.${createHmac("sha256", SECRET).update(signed).digest("base64url")}`;
}

/** Returns what the command has printed, and fails with that unless its exit code is 0. */
export async function run(cwd, env, command, ...args) {
  const options = { cwd, env: { ...process.env, NO_COLOR: "1", ...env }, timeout: COMMAND_MS };
  const { stdout, stderr, code } = await promisify(execFile)(command, args, options).catch((error) => error);
  ok(code === undefined, `${command} ${args.join(" ")} ends with ${code}:\n${stdout}${stderr}`);
  return stdout + stderr;
}

/** Runs a new project until test `t` ends. Its first build lasts until `whileBuilding` has ended. */
export async function startProject(t, template, whileBuilding) {
  const [milletctl, dir, base] = [program("milletctl"), join(scratch, template), await freeBase()];
  await run(".", {}, milletctl, "new", template, dir, "--millet-path", "../..");
  const executable = join(dir, "server");
  writeFileSync(executable, `#!/bin/sh\nexec "${program("examples/tap-race")}" "$@"\n`, { mode: 0o755 });
  writeFileSync(`${executable}.d`, "");
  const wait = "echo compiling >&2; while [ -e slow ]; do sleep 0.1; done";
  writeFileSync(join(dir, "build"), `${wait}\necho '${JSON.stringify({ executable })}'\n`);
  writeFileSync(join(dir, "slow"), "");
  // Users serve it with Vite. Here the built client is the project's page.
  if (template === "react") appendFileSync(join(dir, "Cargo.toml"), 'page = "web/dist"\n');

  writeFileSync(join(dir, "key"), `hs256:${SECRET}`, { mode: 0o600 });
  const env = {
    ...process.env,
    CARGO: "sh",
    MILLET_CLUSTER_SESSION_TTL_MS: "30000",
    MILLET_SECURITY_CLIENT_JWT_KEY_FILE: join(dir, "key"),
    MILLET_SECURITY_CLIENT_JWT_AUDIENCE: "players",
  };
  const dev = spawn(milletctl, ["dev", dir, "--listen", `127.0.0.1:${base}`], { env, stdio: "pipe" });
  const exit = once(dev, "exit");
  t.after(() => (dev.kill(), exit));
  process.on("exit", () => dev.kill("SIGKILL"));
  let log = "";
  dev.stderr.setEncoding("utf8").on("data", (text) => (log += text));
  const reset = () => dev.stdin.write("reset\n");
  const project = { dir, page: `http://127.0.0.1:${base}`, gateway: `ws://127.0.0.1:${base + 3}`, reset };
  await until(() => log.includes("compiling") || dev.exitCode !== null, COMMAND_MS);
  ok(dev.exitCode === null, log);
  await whileBuilding(project).finally(() => rmSync(join(dir, "slow")));
  await until(() => /\| ready:|waiting for a save/.test(log) || dev.exitCode !== null, COMMAND_MS);
  ok(log.includes("| ready:"), log);
  ok(!log.includes("| wrote") || template === "game", `the types of a new project are not current:\n${log}`);
  return project;
}

/** The first of some free ports, below those that the system hands out. */
async function freeBase() {
  let base;
  await until(async () => {
    base = 20 * randomInt(750, 1000);
    const servers = Array.from({ length: PORTS }, (_, n) => net.createServer().listen(base + n, "127.0.0.1"));
    const bound = await Promise.allSettled(servers.map((server) => once(server, "listening")));
    await Promise.all(servers.map((server) => new Promise((closed) => server.close(closed))));
    return bound.every(({ status }) => status === "fulfilled");
  });
  return base;
}
