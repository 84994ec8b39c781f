// Every public client goes through the same tests against real nodes, with the grains of server/tests/edge/grains.rs.
// Started by `run`.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { createHmac, randomBytes } from "node:crypto";
import { EventEmitter, once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { createInterface } from "node:readline";
import { after, before, describe, it } from "node:test";

import { CLIENTS } from "./clients.mjs";

/** Only a test that fails waits this long. */
const PATIENCE_MS = 60_000;
/** Characters of one to four bytes. */
const TEXT = 'a "é" 米 😀🌾';
const KEY = randomBytes(32).toString("hex");
const DICTIONARY = ["note", "test.Player.echo", "test.Player.push"];
/** The second node has the dictionary. */
let node, coded;

async function startNode(rules) {
  const dir = mkdtempSync(`${tmpdir()}/millet-pomelo-`);
  writeFileSync(`${dir}/key`, `hs256:${KEY}`, { mode: 0o600 });
  writeFileSync(`${dir}/rules.toml`, rules);
  const env = {
    MILLET_NODE_CLIENT_RULES_FILE: `${dir}/rules.toml`,
    MILLET_NODE_ROLES: "meta,worker,gateway",
    MILLET_NODE_DATA_DIR: `${dir}/data`,
    // A busy machine may hold a client up for one heartbeat, and the node for one TTL.
    MILLET_NODE_CLIENT_HEARTBEAT_MS: "4000",
    MILLET_CLUSTER_SESSION_TTL_MS: "20000",
    MILLET_SECURITY_CLIENT_JWT_KEY_FILE: `${dir}/key`,
    MILLET_SECURITY_CLIENT_JWT_AUDIENCE: "game",
  };
  for (const name of ["PEER", "API", "ADMIN", "CLIENT"]) env[`MILLET_NODE_${name}_LISTEN`] = "127.0.0.1:0";
  const node = spawn(process.env.EDGE_NODE, ["--init"], { env, stdio: ["ignore", "pipe", "inherit"] });
  for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));
  process.on("exit", () => {
    node.kill("SIGKILL");
    rmSync(dir, { recursive: true, force: true, maxRetries: 5 });
  });
  for await (const line of createInterface(node.stdout)) {
    return Object.assign(node, { port: Number(JSON.parse(line).client.split(":")[1]) });
  }
  assert.fail("the node ended before it was ready");
}

function token(sub, key = KEY) {
  const now = Math.floor(Date.now() / 1000);
  const parts = [{ alg: "HS256", typ: "JWT" }, { sub, aud: "game", iat: now, exp: now + 3600 }];
  const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
  return `${signed}.${createHmac("sha256", key).update(signed).digest("base64url")}`;
}

/** One client's connection, which keeps what it hears until a test asks for it. It ends with the test. */
class Connection {
  #heard = [];
  #news = new EventEmitter();
  #requests = 0;

  constructor(test, client, options = {}) {
    const all = { host: "127.0.0.1", port: node.port, events: ["note", "voice", "millet.error"], ...options };
    this.client = client.open(all, (event, body) => {
      this.#heard.push({ event, body });
      this.#news.emit("heard");
    });
    test.after(() => this.client.close());
  }

  /** The body of the oldest such event that no test has taken. */
  async next(event) {
    const signal = AbortSignal.timeout(PATIENCE_MS);
    const find = (name) => this.#heard.findIndex((heard) => heard.event === name);
    while (find(event) < 0) {
      assert(!signal.aborted && find("close") < 0, `no ${event}, but ${JSON.stringify(this.#heard)}`);
      await once(this.#news, "heard", { signal }).catch(() => {});
    }
    return this.#heard.splice(find(event), 1)[0].body;
  }

  request(route, body) {
    this.client.send(++this.#requests, route, body);
    return this.next(`answer ${this.#requests}`);
  }

  call(method, body = {}) {
    return this.request(`test.Player.${method}`, body);
  }

  notify(method, body = {}) {
    this.client.send(null, `test.Player.${method}`, body);
  }

  async assertUser(user) {
    assert.deepEqual(await this.call("echo", { text: TEXT }), { text: TEXT, key: user, user });
  }
}

function testsOf(client, n) {
  async function connect(t, options) {
    const connection = new Connection(t, client, options);
    await connection.next("connected");
    return connection;
  }

  /** Shows a token in the client's way, and does not wait for the outcome. */
  async function show(t, token) {
    if (!client.hasFixedHandshake) return new Connection(t, client, { user: { token } });
    const connection = await connect(t);
    connection.client.send("login", "millet.login", { token });
    return connection;
  }

  async function logIn(t, user, signed = token(user)) {
    const connection = await show(t, signed);
    await connection.next(client.hasFixedHandshake ? "answer login" : "connected");
    return connection;
  }

  async function assertFarewell(connection, error, reason = error) {
    const farewell = await connection.next("onKick");
    if (client.showsFarewell) assert.deepEqual([farewell.error, farewell.reason], [error, reason]);
    await connection.next("close");
  }

  async function assertRefused(t, signed, error) {
    const connection = await show(t, signed);
    if (client.hasFixedHandshake) return assertFarewell(connection, error);
    assert.equal(await connection.next("error"), "handshake fail");
    await connection.next("close");
  }

  it("stays connected by heartbeats alone, longer than a silent client could", async (t) => {
    const idle = await logIn(t, `idle-${n}`);
    for (let count = 0; count < 4; count++) await idle.next("heartbeat");
    await idle.assertUser(`idle-${n}`);
  });

  it("logs in with a token, and not with a forged one", async (t) => {
    await assertRefused(t, token(`ada-${n}`, "another key"), "bad_token");
    await (await logIn(t, `ada-${n}`)).assertUser(`ada-${n}`);
  });

  it("logs in by an open method, and reads errors", async (t) => {
    const [user, bob] = [`bob-${n}`, await connect(t)];
    const early = await bob.call("echo", { text: "" });
    assert.deepEqual([early.code, early.error, early.ran], [500, "not_logged_in", "no"]);
    const wrong = await bob.call("sign_in", { user, password: "wrong" });
    assert.deepEqual([wrong.code, wrong.error, wrong.details], [500, "refused", "wrong password"]);
    assert.deepEqual(await bob.call("sign_in", { user, password: "secret" }), { value: user });
    await bob.assertUser(user);
    bob.notify("nothing");
    assert.equal((await bob.next("millet.error")).error, "unknown_route");
  });

  it("gets each answer, also a long one and those whose id has two bytes", async (t) => {
    const busy = await logIn(t, `busy-${n}`);
    for (const text of [TEXT.repeat(1000), ...Array(260).keys()].map(String)) {
      assert.equal((await busy.call("echo", { text })).text, text);
    }
  });

  it("hears its user's and its room's pushes in order, beginning with that of JOINED", async (t) => {
    const [user, room] = [`guest-${n}`, `room-${n}`];
    const [guest, host] = [await logIn(t, user), await logIn(t, `host-${n}`)];
    assert.deepEqual(await guest.next("note"), { text: "welcome" });
    for (const member of [guest, host]) assert.deepEqual(await member.call("join", { room }), { value: true });
    const texts = Array.from({ length: 20 }, (_, count) => `${TEXT} ${count}`);
    for (const [method, to, hearers] of [["push", { user }, [guest]], ["publish", { room }, [guest, host]]]) {
      for (const text of texts) host.notify(method, { ...to, text: method + text });
      for (const hearer of hearers) {
        for (const text of texts) assert.deepEqual(await hearer.next("note"), { text: method + text });
      }
    }
    assert.deepEqual(await guest.call("leave", { room }), {});
  });

  it("is kicked, and comes back by a new login only", async (t) => {
    const [user, old] = [`rude-${n}`, token(`rude-${n}`)];
    const [rude, warden] = [await logIn(t, user, old), await logIn(t, `warden-${n}`)];
    assert.deepEqual(await warden.call("kick", { user, reason: TEXT }), { value: true });
    await assertFarewell(rude, "kicked", TEXT);
    await assertRefused(t, old, "token_revoked");
    const back = await connect(t);
    await back.call("sign_in", { user, password: "secret" });
    await back.assertUser(user);
  });

  it("keeps its room when it reconnects, and when a newer login replaces it", async (t) => {
    const [user, room] = [`eve-${n}`, `home-${n}`];
    const first = await logIn(t, user);
    await first.call("join", { room });
    first.client.close();
    await first.next("close");
    const [second, third] = [await logIn(t, user), await logIn(t, user)];
    await assertFarewell(second, "replaced");
    await third.call("publish", { room, text: TEXT });
    assert.deepEqual(await third.next("note"), { text: TEXT });
  });

  it("uses the route dictionary beside plain routes, and hears only its part of a room", async (t) => {
    const [user, room, terse] = [`terse-${n}`, `den-${n}`, await connect(t, { port: coded.port })];
    await terse.call("sign_in", { user, password: "secret" });
    await terse.assertUser(user);
    terse.notify("push", { user, text: TEXT });
    assert.deepEqual(await terse.next("note"), { text: TEXT });
    await terse.call("join", { room });
    for (const to of ["another", user]) await terse.call("whisper", { room, to, text: to });
    assert.deepEqual(await terse.next("voice"), { base64: btoa(user) });
  });

  if (!client.reconnects) return;
  it("reconnects and logs in by itself", async (t) => {
    const user = `keen-${n}`;
    const keen = await connect(t, { user: { token: token(user) }, reconnect: true, reconnectionDelay: 1 });
    await keen.request("millet.logout", {});
    await assertFarewell(keen, "logged_out");
    await keen.next("connected");
    await keen.assertUser(user);
  });
}

describe("public pomelo clients", { concurrency: true }, () => {
  const rules = ["", `dictionary = ${JSON.stringify(DICTIONARY)}`];
  before(async () => void ([node, coded] = await Promise.all(rules.map(startNode))), { timeout: PATIENCE_MS });
  after(() => [node, coded].forEach((it) => it.kill("SIGKILL")));
  // The test of heartbeats waits beside the others.
  CLIENTS.forEach((client, n) => describe(client.name, { concurrency: 2 }, () => testsOf(client, n)));
});
