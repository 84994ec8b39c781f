// What both peers share: their ports, and the questions of benches/src/edge/server.rs.
// Arguments: the work, and a file with a certificate and its key, or "".

import { once } from "node:events";
import { readFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import net from "node:net";
import { createInterface } from "node:readline";

export const HOST = "127.0.0.1";
export const work = process.argv[2];
const pem = process.argv[3] && readFileSync(process.argv[3]);
export const server = pem ? https.createServer({ cert: pem, key: pem }) : http.createServer();

/** Gives `take` each line of the feed, and answers questions until the standard input ends. */
export async function serve(take, questions = {}) {
  const feed = net.createServer((input) => createInterface({ input }).on("line", take));
  await once(feed.listen(0, HOST), "listening");
  console.log(`ready ${HOST}:${server.address().port} ${HOST}:${feed.address().port}`);
  const collect = () => globalThis.gc() ?? "";
  for await (const line of createInterface({ input: process.stdin })) {
    const [question, ...words] = line.split(" ");
    console.log(`ready ${await { collect, ...questions }[question](...words)}`);
  }
  process.exit();
}
