// The WebGL transport, the component and the sample, against real nodes.

import { deepEqual, doesNotMatch, equal, match, rejects } from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, describe, test } from "node:test";
import { cases } from "../../../cases/cases.mjs";
import { Player } from "../../../cases/player.mjs";
import { network, start, startChromium, startNode, until } from "../../../typescript/test/rig.js";
import { WEBGL, webgl } from "./browser.mjs";

const SHARED = ["moves: a deploy", "resumes: after kill -9", "logins: a kick", "streams: compressed", "confirmed pushes: come once"];

const [browser, chat] = await Promise.all([startChromium(), start("chat", [])]);
const [origin] = chat.line.match(/http:\S+/);
const settings = { CONFIRMED_PUSHES: "true", MILLET_NODE_CLIENT_ORIGINS: origin, MILLET_NODE_CLIENT_GRACE_MS: "120000" };
const [page, node] = await Promise.all([browser.newPage(), startNode({ ...settings, MILLET_NODE_CLIENT_HEARTBEAT_MS: "60000" })]);
const errors = [];
page.on("pageerror", (error) => errors.push(error));
await page.goto(`${origin}/empty`);
const sdk = await webgl(page);
const links = () => page.evaluate("Object.values(milletSockets.byId).map((link) => link.reason)");

function stage(t) {
  return {
    sdk,
    node,
    proxy: () => network(t, node),
    async gateway(more) {
      const gateway = await node.startGateway({ ...settings, ...more });
      t.after(() => gateway.stop());
      return gateway;
    },
    async join(user, at = node, options = {}) {
      const player = new Player(sdk);
      t.after(() => player.do("quit").catch(() => {}));
      await player.connect(user, [at].flat().map(({ url }) => url), options);
      return player;
    },
  };
}

const own = {
  async "a paused game's backlog is bounded; it reads what has come, and resumes"({ join, proxy }) {
    const net = await proxy();
    const me = await join("hoarder", net);
    const text = "0123456".repeat(100_000);
    equal(await me.call("Player.repeat", { text: "0123456", times: 100_000, fails: false }), text);
    // The real limit would take seconds to pass the bridge.
    await page.evaluate("milletSockets.maxUnreadBytes /= 32");
    await me.do("pause", true);
    const friend = await join("hoarder's friend");
    const sent = Array.from({ length: 10 }, (_, n) => text.slice(n, 60_000));
    for (const text of sent) await friend.call("Player.push", { user: "hoarder", text });
    await until(async () => /waited for a poll/.test(await links()));
    await me.do("pause", false);
    await me.hears(sent.at(-1));
    deepEqual([me.heard(), me.states, net.dials], [sent, ["online", "resuming", "online"], 2]);
  },

  async "a failure to connect says what to check"({ join, gateway }) {
    const strict = await gateway({ MILLET_NODE_CLIENT_ORIGINS: "https://game.example" });
    // On a busy machine the timeout may pass before the first failure.
    const fails = (url, why) => until(async () => why.test((await join("lost", { url }, { timeout: 300 }).catch((error) => error)).message));
    await fails(strict.url, /client_origins/);
    await fails(`${node.url}/#fragment`, /SyntaxError/);
    await rejects(join("lost", { url: origin }), { error: "bad_options" });
  },

  async "the sample chats, and the component polls, logs, disposes, and forgets destroyed scripts"() {
    const scene = (verb, args) => sdk.do("scene", [verb, args]);
    const shows = (text) => until(async () => `${await scene("frame")}`.includes(text));
    const [gateway] = (await (await fetch(origin)).text()).match(/127\.0\.0\.1:\d+/);
    await scene("start", `ws://${gateway}`);
    await scene("frame", "Ada").then(() => shows("Ada: Online, 0 messages"));
    for (const isDestroyed of [true, false]) await scene("listen", isDestroyed);
    await scene("frame", "<b>你好</b>").then(() => shows("1 messages,Ada: <b>你好</b>"));
    deepEqual(await scene("heard"), [[0, false], [1, true]]);
    await scene("frame", "").then(() => shows("1 to 500 characters"));

    await scene("create", { ignoresErrors: true }).then(() => shows("the client was disposed"));
    deepEqual(await scene("create", { comesBack: true }), { hasClient: true, log: [] });
    const { hasClient, log } = await scene("disable");
    match(`${hasClient} ${log}`, /^false the saved session is damaged.*nothing would poll/);
    await rejects(scene("create"), /nothing would poll/);
  },
};

describe("WebGL", { timeout: 300_000 }, () => {
  after(() => sdk.stop().then(() => Promise.all([browser.close(), node.stop(), chat.stop("SIGINT")])));

  describe("in Chromium", { concurrency: true }, () => {
    const shared = SHARED.map((begin) => Object.entries(cases).find(([name]) => name.startsWith(begin)));
    for (const [name, run] of [...shared, ...Object.entries(own)]) test(name, (t) => run(stage(t)));
  });

  test("no socket is left, and the script has thrown nothing", async () => deepEqual([await links(), errors], [[], []]));

  test("the build names no socket, thread pool or timer of .NET", () => {
    const library = readFileSync(`${WEBGL}/Millet.Client.dll`, "latin1");
    match(library, /__Internal/);
    doesNotMatch(library, /System\.Net|Thread(Pool|Start)|Timer|Semaphore|CancellationToken|TaskFactory|ContinueWith|AsyncTaskMethodBuilder/);
  });
});
