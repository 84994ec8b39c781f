// What every SDK for players must do, against real nodes. Each case has users of its own, so they run side by side.
// The slowest come first.

import { deepEqual, equal, ok, rejects } from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { numbers, token, until } from "../typescript/test/rig.js";

const OWN = "test.Till.own";
const base64 = (text) => Buffer.from(text, "latin1").toString("base64");
const show = (by, key, value) => by.call(`Till/${key}.show`, { json: JSON.stringify(value) });
const give = (by, to, texts, event = "gift", seconds = 3600) => by.call("Till.give", { to, event, texts, seconds });
const outboxHas = (by, user, count) => until(async () => (await by.call("Till.waiting", { user })) === count);
const hasLeft = (by, user) => until(async () => (await by.call(`Player/${user}.log`)).includes("left 1"));
const ran = (call) => call.catch((error) => error.ran);

/** Breaks the connection in place of the next answer with this text. Requests are masked, so they never match. */
function loseAnswer(net, text, then) {
  net.cutsAt = (bytes) => {
    if (!bytes.includes(text)) return false;
    net.cutsAt = undefined;
    then?.();
    return true;
  };
}

/** A way to a gateway whose heartbeat is 3 s. Clients are told 1 s, so they doubt a connection well before its end. */
async function withLateHeartbeats({ proxy, gateway }) {
  const net = await proxy(await gateway({ MILLET_NODE_CLIENT_HEARTBEAT_MS: "3000" }));
  net.cutsAt = (bytes) => {
    if (bytes.includes('"heartbeat":3')) bytes.write('"heartbeat":1', bytes.indexOf('"heartbeat":3'));
    net.hasBeaten ||= bytes.includes("\x03\0\0\x01\x01");
  };
  return net;
}

export const cases = {
  async "repeats: a lost answer is repeated before the grain's next request, and once runs once"({ join, proxy }) {
    for (const [method, log] of [["buy", "first"], ["set", "first first"]]) {
      const net = await proxy();
      const me = await join(method, net);
      loseAnswer(net, "first");
      const answers = [me.call(`Till.${method}`, { text: "first" }), me.call(`Till/${method}.plain`, { text: "next" })];
      deepEqual([await Promise.all(answers), net.dials], [[log, `${log} next`], 2]);
    }
  },

  async "moves: a deploy is not seen in requests, events or views"({ join, node, gateway }) {
    const leaving = await gateway({ MILLET_NODE_CLIENT_MOVE_MS: "6000" });
    const me = await join("mover", [leaving, node]);
    await me.do("watch", OWN);
    await me.sees(OWN, null);
    let count = 0;
    const play = async () => {
      while ((await me.do("status")).url === leaving.url) {
        const text = `${count++}`;
        await Promise.all([me.call("Player.write", { text, after_ms: 50 }), me.call("Player.push", { user: "mover", text })]);
      }
    };
    await Promise.all([...numbers(20).map(play), until(() => count >= 20).then(() => leaving.stop("SIGTERM"))]);
    await me.hears(`${count - 1}`);
    await me.sees(OWN, await show(me, "mover", "moved"));
    deepEqual([(await me.call("Player.log")).slice(1), me.heard()], [numbers(count), numbers(count)]);
    deepEqual([me.states, me.errors], [["online"], []]);
  },

  async "resumes: a request after a silence of two heartbeats waits for the next connection"({ join, ...stage }) {
    const net = await withLateHeartbeats(stage);
    const me = await join("stander", net);
    // Like a game that stands still, the client answers no heartbeat, and does not see that the gateway has dropped it.
    net.silence();
    await until(() => net.ends === net.dials);
    const written = me.call("Player.write", { text: "after the load", after_ms: 0 });
    await me.do("status").then(net.cut);
    await written;
    deepEqual(await me.call("Player.log"), ["joined 1", "after the load"]);
  },

  async "resumes: a request after a silence leaves when the old connection has answered"({ join, ...stage }) {
    const net = await withLateHeartbeats(stage);
    const me = await join("doubter", net);
    await until(() => net.hasBeaten);
    deepEqual([await me.call("Player.log"), net.dials], [["joined 1"], 1]);
  },

  async "resumes: an overdue answer finds a dead connection"({ join, proxy }) {
    const net = await proxy();
    const me = await join("tunnel", net, { patience: 1000 });
    // An impatient client on a busy machine may be between two connections, so both steps may need another try.
    await until(async () => (net.silence(), (await ran(me.call("Player.log"))) === "unknown"));
    await until(async () => `${await ran(me.call("Player.log"))}` === "joined 1");
  },

  async "logins: a token is renewed on the living connection, also after its source has failed"({ join, proxy }) {
    const net = await proxy();
    let isRenewed = false;
    net.cutsAt = (bytes) => void (isRenewed ||= /"expires_in_ms":3\d{6}\b/.test(bytes));
    const me = await join(undefined, net, { tokens: [token("renewer", 1), null, token("renewer")], patience: 4000 });
    await until(() => isRenewed);
    deepEqual([(await me.do("status")).tokensAsked, me.errors, me.states], [3, ["no_token"], ["online"]]);
  },

  async "logins: a dead address is passed over, and a refusal says why"({ join, proxy, node }) {
    const dead = await proxy();
    dead.down();
    equal((await (await join("second", [dead, node])).do("status")).url, node.url);
    const fails = (at, options, error) => rejects(join(undefined, at, options), { error });
    await fails(dead, { timeout: 500 }, /disconnected|deadline/);
    await fails({ url: "no address" }, {}, "bad_options");
    await fails([], {}, "bad_options");
    await fails(node, { version: "1.9" }, "old_client");
    await fails(node, { token: "wrong" }, "bad_token");
    await fails(node, { tokens: [token("old", -60)] }, "token_expired");
    await fails(node, { tokens: [null] }, "no_token");
  },

  async "logins: an open method logs in, a watch waits for that, and the session resumes"({ join, proxy }) {
    const net = await proxy();
    const me = await join(undefined, net);
    const signIn = (password) => me.call("Player.sign_in", { user: "ada", password });
    await me.do("watch", OWN);
    await rejects(me.call("Player.echo", { text: "" }), { error: "not_logged_in", ran: "no" });
    await rejects(signIn(""), { error: "refused", ran: "yes", details: "wrong password" });
    await signIn("secret");
    await me.sees(OWN, null);
    net.cut();
    await until(() => me.states.length > 1);
    deepEqual(await me.call("Player.echo", { text: 'é中😀"\\\n' }), { text: 'é中😀"\\\n', key: "ada", user: "ada" });
  },

  async "logins: a kick and a login elsewhere are final, also without the farewell"({ join, proxy }) {
    const net = await proxy();
    const first = await join("twin", net);
    net.down();
    const [second, third] = [await join("twin"), await join("twin")];
    net.up();
    await Promise.all([first.becomes("old_secret"), second.becomes("replaced")]);
    await (await join("warden")).call("Player.kick", { user: "twin", reason: "cheating" });
    await third.becomes("kicked");
    await rejects(third.call("Player.log"), { error: "kicked", reason: "cheating", ran: "no" });
  },

  async "logins: a logout answers what is under way, and leaves no session"({ join }) {
    const me = await join("leaver");
    await Promise.all([me.call("Player.write", { text: "last", after_ms: 50 }), me.do("close"), me.do("close")]);
    deepEqual([await me.do("quit"), me.states], [null, ["online", "logged_out"]]);
    await hasLeft(await join("stayer"), "leaver");
  },

  async "resumes: after kill -9 of its gateway the session goes on at the next address"({ join, node, gateway }) {
    const doomed = await gateway();
    const me = await join("orphan", [doomed, node]);
    await doomed.stop();
    await until(() => me.states.length > 1);
    await me.call("Player.push", { user: "orphan", text: "here" });
    await me.hears("here");
    deepEqual([(await me.do("status")).session, me.states], [1, ["online", "resuming", "online"]]);
  },

  async "resumes: one whose answer was lost can be repeated"({ join, proxy }) {
    const net = await proxy();
    const me = await join("unlucky", net);
    let lost = 0;
    net.cutsAt = (bytes) => bytes.includes('"positions"') && lost++ < 2;
    net.cut();
    await until(() => me.states.length === 3);
    deepEqual([me.states[2], lost], ["online", 3]);
  },

  async "resumes: an ended session is a new login with gaps, or the end without the user's token"({ join, proxy, hasty }) {
    const net = await proxy(hasty);
    const [a, b] = [await join("a", net), await join(undefined, net)];
    const c = await join(undefined, net, { tokens: [token("c", 0), token("another")] });
    await b.call("Player.sign_in", { user: "b", password: "secret" });
    await a.call("Player.join", { room: "hall" });
    await until(() => a.rooms.at(-1).includes("hall"));
    net.down();
    const watcher = await join("watcher", hasty);
    for (const user of "abc") await hasLeft(watcher, user);
    net.up();
    await Promise.all([b.becomes("session_ended"), c.becomes("other_user")]);
    for (const stream of ["", "everybody", "hall"]) await a.hears("gap", stream);
    deepEqual([(await a.do("status")).session, a.rooms.at(-1), a.events.length], [2, ["everybody"], 3]);
  },

  async "resumes: a saved session goes on; a stale, foreign or damaged one gives way"({ join, node }) {
    const [first, friend] = [await join("saver"), await join("saver's friend")];
    await friend.call("Player.push", { user: "saver", text: "before" });
    await first.hears("before");
    const saved = await first.do("quit");
    await friend.call("Player.push", { user: "saver", text: "between" });
    const second = await join("saver", node, { saved });
    await second.hears("between");
    deepEqual([second.heard(), (await second.do("status")).session], [["between"], 1]);
    for (const [user, text] of [["saver", saved], ["fresh", saved], [null, saved], ["fresh", "{"]]) {
      const me = await join(user, node, { saved: text });
      deepEqual([(await me.do("status")).user, me.states], [user, ["online"]]);
    }
  },

  async "streams: cuts under load lose, double and swap nothing"({ join, proxy }) {
    const net = await proxy();
    const [me, writer] = [await join("reader", net), await join("writer")];
    await me.call("Player.join", { room: "inn" });
    for (const text of numbers(50)) {
      if (text % 10 === 5) await until(() => me.states.length === text / 5).then(net.cut);
      await Promise.all([writer.call("Player.push", { user: "reader", text }), writer.call("Player.publish", { room: "inn", text })]);
    }
    await Promise.all([me.hears("49"), me.hears("49", "inn")]);
    deepEqual([me.heard(), me.heard("inn")], [numbers(50), numbers(50)]);
    await me.call("Player.leave", { room: "inn" });
    await until(() => `${me.rooms.at(-1)}` === "everybody");
  },

  async "streams: more than a stream keeps is one gap, in that stream only"({ join, proxy }) {
    const net = await proxy();
    const [me, writer] = [await join("absent", net), await join("flooder")];
    await me.call("Player.join", { room: "flood" });
    net.down();
    for (let n = 0; n < 20; n++) await writer.call("Player.publish", { room: "flood", text: "x".repeat(60_000) });
    net.up();
    await me.hears("gap", "flood");
    await writer.call("Player.publish", { room: "flood", text: "after" });
    await me.hears("after", "flood");
    equal(me.events.findLastIndex(({ body }) => body === "gap"), 0);
  },

  async "streams: the login's events are heard, a handler hears its room only, and a throw breaks nothing"({ join }) {
    const me = await join("guest");
    await me.hears("welcome");
    await me.do("listen", { event: "note", stream: "lobby" });
    await me.call("Player.publish", { room: "lobby", text: "throw" });
    await until(() => me.errors.length === 2);
    for (const text of "ab") await me.call("Player.push", { user: "guest", text });
    await me.hears("b");
    deepEqual([me.heard(), me.errors, me.states], [["welcome", "a", "b"], ["thrown", "thrown"], ["online"]]);
  },

  async "streams: compressed, binary and skipped events keep the position"({ join, proxy }) {
    const [net, sent] = [await proxy(), []];
    const [me, friend] = [await join("bob", net, { compression: true }), await join("eve")];
    await me.call("Player.join", { room: "cave" });
    for (const change of [net.down, net.up]) {
      for (const size of [1, 20, 300]) {
        const text = randomBytes(size).toString("hex").repeat(5);
        await friend.call("Player.publish", { room: "cave", text });
        for (const to of ["bob", "eve"]) await friend.call("Player.whisper", { room: "cave", to, text: to + text });
        sent.push(text, base64(`bob${text}`));
      }
      if (!net.isDown) await me.hears(sent.at(-1), "cave");
      change();
    }
    await me.hears(sent.at(-1), "cave");
    deepEqual(me.heard("cave"), sent);
    let carried = 0;
    net.cutsAt = (bytes) => void (carried += bytes.length);
    equal(await me.call("Player.repeat", { text: "米", times: 100_000, fails: false }), "米".repeat(100_000));
    ok(carried < 30_000);
  },

  async "requests: a bad one fails alone, and a binary one gets bytes"({ join }) {
    const me = await join("clumsy");
    await rejects(me.call("No.such"), { error: "unknown_route", ran: "no" });
    await rejects(me.call("é".repeat(128)), { error: "bad_request" });
    await rejects(me.call("Player.echo", { text: "x".repeat(65_504) }), { error: "packet_too_large", ran: "no" });
    equal((await me.call("Player.echo", { text: "x".repeat(65_503) })).text.length, 65_503);
    equal(await me.call("Till.buy", base64("\x81\xa4text\xa3axe")), base64("\xa3axe"));
    deepEqual(me.states, ["online"]);
  },

  async "requests: 32 are on the wire; the others wait for the resume, up to their deadline"({ join, proxy }) {
    const net = await proxy();
    const me = await join("eager", net);
    const write = (text, options) => me.call("Player.write", { text, after_ms: 0 }, options);
    net.silence();
    const ends = numbers(40).map((text) => ran(write(text)));
    await rejects(write("late", { timeout: 20 }), { error: "deadline", ran: "no" });
    net.cut();
    deepEqual(await Promise.all(ends), [...Array(32).fill("unknown"), ...Array(8).fill(null)]);
    deepEqual((await me.call("Player.log")).slice(1), numbers(40).slice(32));
  },

  async "repeats: an own id gets the first answer, and repeats can be turned off"({ join, proxy }) {
    const net = await proxy();
    const me = await join("ann", net);
    const order = (method, text, id = "order é") => me.call(`Till/a.b/c.${method}`, { text }, { id, repeat: false });
    loseAnswer(net, "sword");
    await rejects(order("buy", "sword"), { error: "disconnected", ran: "unknown" });
    deepEqual([await order("buy", "shield", "another"), await order("buy", "sword")], ["sword shield", "sword"]);
    await rejects(order("plain", "axe"), { error: "not_repeatable", ran: "no" });
    for (const id of ["", "é".repeat(128)]) await rejects(order("buy", "axe", id), { error: "bad_request" });
  },

  async "repeats: a read is repeated, unless a changing request has followed it"({ join, proxy }) {
    const net = await proxy();
    // Only contracts have reads, so the network gives `set` that mark.
    const mark = '"set":"idempotent"';
    net.cutsAt = (bytes) => void (bytes.includes(mark) && bytes.write('"set":"read"      ', bytes.indexOf(mark)));
    const me = await join("browser", net);
    net.silence();
    const ends = ["set", "plain", "set"].map((method, n) => ran(me.call(`Till.${method}`, { text: `${n}` })));
    await me.do("status").then(net.cut);
    deepEqual(await Promise.all(ends), ["unknown", "unknown", "2"]);
  },

  async "repeats: a request that may have run stays unknown at a logout"({ join, proxy }) {
    const net = await proxy();
    const me = await join("quitter", net);
    loseAnswer(net, "sword", net.down);
    const ends = ["sword", "axe"].map((text) => ran(me.call("Till.buy", { text })));
    await me.becomes("resuming");
    await me.do("close");
    deepEqual(await Promise.all(ends), ["unknown", "no"]);
  },

  async "confirmed pushes: come once and in order, although answers are lost"({ join, proxy }) {
    const [net, sender] = [await proxy(), await join("di's sender")];
    await give(sender, "di", numbers(140));
    // The handler comes later, so that no cut takes the login's answer.
    const me = await join("di", net, { hears: [] });
    await until(() => me.errors.includes("no_handler"));
    loseAnswer(net, '\\"0\\"', () => loseAnswer(net, '\\"139\\"'));
    await me.do("listen", { event: "gift", stream: "" });
    await me.hears("139");
    await outboxHas(sender, "di", 0);
    await give(sender, "di", ["140"]);
    await me.hears("140");
    deepEqual([me.heard(), net.dials], [numbers(141), 3]);
  },

  async "confirmed pushes: after a restart only one whose handler had not ended comes again"({ join, node }) {
    const sender = await join("flo's sender");
    await give(sender, "flo", numbers(3));
    await outboxHas(sender, "flo", 3);
    const first = await join("flo", node, { hangsAt: "1" });
    await first.hears("1");
    const second = await join("flo", node, { saved: await first.do("quit") });
    await Promise.all([second.hears("2"), outboxHas(sender, "flo", 0)]);
    deepEqual([first.heard(), second.heard(), second.events[0]], [["0", "1"], ["1", "2"], first.events[1]]);
    ok(second.events[0].id);
  },

  async "confirmed pushes: an overdue handler is reported and holds up no other, and its late end counts"({ join, node }) {
    const me = await join("idler", node, { hangsAt: "0", handlerTimeout: 50 });
    await give(me, "idler", numbers(3));
    await me.hears("2").then(() => outboxHas(me, "idler", 1));
    await give(me, "idler", ["3"]);
    await me.hears("3");
    await me.do("release");
    await outboxHas(me, "idler", 0);
    deepEqual([me.heard(), me.errors], [numbers(4), ["stuck_handler"]]);
  },

  async "confirmed pushes: one whose overdue handler is removed comes again"({ join, node }) {
    const me = await join("unmounter", node, { hangsAt: "prize", handlerTimeout: 50 });
    await give(me, "unmounter", ["prize"]);
    await until(() => me.errors.includes("stuck_handler"));
    await me.do("unlisten");
    await me.do("listen", { event: "gift", stream: "" });
    await until(() => me.events.length === 2);
    await me.do("release");
    await outboxHas(me, "unmounter", 0);
    deepEqual(me.events, [me.events[0], me.events[0]]);
  },

  async "confirmed pushes: one without a handler holds up no other; a throw and an expiry are reported"({ join }) {
    const sender = await join("cy's sender");
    await give(sender, "cy", ["old"], "gift", 0);
    await give(sender, "cy", numbers(130), "news");
    await give(sender, "cy", ["throw"]);
    const me = await join("cy");
    await until(() => me.errors.length >= 3);
    await outboxHas(sender, "cy", 130);
    deepEqual([me.errors.sort(), me.heard()], [["missed", "no_handler", "thrown"], ["throw"]]);
  },

  async "confirmed pushes: one comes again, in its place, if the line breaks during its handler"({ join, proxy }) {
    for (const text of ["claim", "claim and hide the cause"]) {
      const net = await proxy();
      const me = await join(text, net);
      loseAnswer(net, "claimed");
      const sender = await join(`${text}'s sender`);
      await give(sender, text, [text]);
      await give(sender, text, ["next"], "note");
      await me.hears("next");
      await outboxHas(sender, text, 0);
      deepEqual([me.heard(), me.events[0].id, me.errors.length], [[text, text, "next"], me.events[1].id, 1]);
    }
  },

  async "confirmed pushes: one comes again after a deadline or RetryLater, but not after a refusal"({ join }) {
    const me = await join("patient");
    await give(me, "patient", ["time out", "retry", "refuse", "last"]);
    await me.hears("last");
    await outboxHas(me, "patient", 0);
    deepEqual(me.heard(), ["time out", "time out", "retry", "retry", "refuse", "last"]);
    deepEqual([me.errors, me.states], [["wrapped", "refused"], ["online"]]);
  },

  async "confirmed pushes: a postponed one holds up only its event, and outlasts a logout"({ join }) {
    const first = await join("fighter");
    await give(first, "fighter", ["retry tomorrow", "behind"]);
    await give(first, "fighter", ["other"], "note");
    await first.hears("other");
    await first.do("close");
    const second = await join("fighter");
    await second.hears("retry tomorrow");
    await outboxHas(second, "fighter", 2);
    deepEqual([first.heard(), first.errors, second.events[0]], [["retry tomorrow", "other"], [], first.events[0]]);
    await second.call("Player.push", { user: "fighter", text: "retry" });
    await until(() => second.errors.includes("only a confirmed push comes again"));
  },

  async "values: every result can be sent back, as it came and with the language's own numbers"({ join }) {
    const me = await join("mirror");
    for (let seed = 0; seed < (process.env.SEEDS ?? 40); seed++) {
      equal(await me.do("mirror", seed).catch((error) => `seed ${seed}: ${error.message}`), null);
    }
  },

  async "values: a long integer in untyped JSON arrives as text"({ join }) {
    const me = await join("collector");
    await me.call("Player.join", { room: "collector" });
    await me.call("Till.relay", { json: '{"text":9007199254740993}' });
    await until(() => me.events.length + me.errors.length === 3);
    deepEqual(me.events.map(({ body }) => body), Array(3).fill("9007199254740993"));
  },

  async "confirmed pushes: one whose handler logs out does not come again"({ join }) {
    await give(await join("ed's sender"), "ed", ["close", "later"]);
    const first = await join("ed");
    await first.becomes("logged_out");
    await first.do("close");
    const second = await join("ed");
    await second.hears("later");
    deepEqual([first.heard(), second.heard()], [["close"], ["later"]]);
  },

  async "views: through odd values, edits and cuts, a view equals the method's result"({ join, proxy }) {
    const net = await proxy();
    const [me, friend] = [await join("editor", net), await join("editor's friend")];
    await me.do("watch", OWN);
    const lines = readFileSync("../../codec/tests/patch/vectors.tsv", "utf8").split("\n").slice(0, 24);
    for (const [n, line] of lines.entries()) {
      if (n % 10 === 9) net.cut();
      await me.sees(OWN, await friend.call("Till/editor.show", { json: line.split("\t")[0] }));
    }
    deepEqual(me.errors, []);
  },

  async "views: the old value stays during a reconnect, and a damaged patch brings a snapshot"({ join, proxy }) {
    const net = await proxy();
    const [me, friend] = [await join("viewer", net), await join("viewer's friend")];
    const change = async (n) => me.sees(OWN, await show(friend, "viewer", ["a long text", n]));
    await me.do("watch", OWN);
    await change(1);
    net.cutsAt = (bytes) => {
      const at = bytes.indexOf("01b28112", "hex");
      if (at >= 0) bytes[at + 2] = 0x87;
    };
    await change(2);
    deepEqual([me.errors, net.dials], [["bad_view"], 1]);
    net.down();
    await until(() => !me.view(OWN).isCurrent);
    equal(me.view(OWN).value[1], 2);
    net.up();
    await change(3);
    await me.do("close");
    await me.misses(OWN, "logged_out");
  },

  async "views: a room's view comes with the join and goes with the leave"({ join }) {
    const [me, name] = [await join("member"), "test.Till/hall.shared"];
    // Its snapshot is over 64 KiB.
    const large = await me.call("Till/hall.show", { json: `[${Array(12_000).fill("1e12")}]` });
    await me.do("watch", name);
    await me.misses(name, "not_in_room");
    await me.call("Player.join", { room: "till:hall" });
    await me.sees(name, large);
    await me.call("Player.leave", { room: "till:hall" });
    await me.misses(name, "not_in_room");
    equal(me.view(name).value, undefined);
  },

  async "views: a refusal is told, and a watch over the limit takes the place of one that ends"({ join }) {
    const me = await join("curious");
    const names = numbers(65).map((n) => `test.Till/${n}.shared`);
    for (const name of ["test.Till.nothing", ...names]) await me.do("watch", name);
    await Promise.all([me.misses("test.Till.nothing", "unknown_route"), me.misses(names[64], "BadArgument")]);
    await me.do("unwatch", names[0]);
    await me.misses(names[64], "not_in_room");
  },
};
