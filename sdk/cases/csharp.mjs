// The C# SDK as players: one process of sdk/csharp/test has them all, and ends when its input does.

import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { scratch } from "../typescript/test/rig.js";

export const BUILT = "../../target/clients/csharp/bin/Player/debug";

/** `runtime` is the program that runs it: dotnet or mono. */
export function csharp(runtime) {
  // No proxy of the environment is used.
  const env = { PATH: process.env.PATH, HOME: scratch, TMPDIR: scratch, DOTNET_SYSTEM_GLOBALIZATION_INVARIANT: "1" };
  // Idle threads that spin would take a busy machine's time from the nodes.
  env.DOTNET_ThreadPool_UnfairSemaphoreSpinLimit = "0";
  const child = spawn(runtime, [`${BUILT}/Player.dll`], { env, stdio: ["pipe", "pipe", "inherit"] });
  const ended = new Promise((resolve) => child.on("close", resolve));
  /** Of players and of orders, by number. */
  const listeners = [];
  const listen = (listener) => listeners.push(listener) - 1;
  child.stdin.on("error", () => {});
  createInterface(child.stdout).on("line", (line) => {
    const [number, kind, value] = JSON.parse(line);
    listeners[number](kind, value);
  });

  const order = (player, verb, args) =>
    new Promise((resolve, reject) => {
      const number = listen((kind, value) => (kind === "resolve" ? resolve(value) : reject(Object.assign(new Error(), value))));
      ended.then((code) => reject(new Error(`${runtime} has ended with ${code}`)));
      child.stdin.write(`${JSON.stringify([number, player, verb, args])}\n`);
    });
  return {
    open: (tell) => order.bind(null, listen(tell)),
    /** An order that needs no player. */
    do: order.bind(null, -1),
    stop: () => (child.kill("SIGKILL"), ended),
  };
}
