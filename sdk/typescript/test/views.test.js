// Views against real nodes. The till shows the JSON that it was given last: as `own`, and as `shared` to a room.

import { deepEqual, equal, ok } from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, describe, test } from "node:test";
import { isDeepStrictEqual } from "node:util";
import { MilletError, connect } from "@millet/client";
import { view as viewOf } from "@millet/client/views";
import WebSocket from "ws";
import { Player, network, numbers, startNode, token, until } from "./rig.js";

const Till = { name: "test.Till" };
const node = await startNode();
const patient = { WebSocket, patience: 20_000, timeout: 120_000 };
const friend = await connect(node.url, { ...patient, token: token("friend") });
const show = (key, value, by = friend) => by.grain(Till, key).show({ json: JSON.stringify(value) });
const shows = (view, value) => until(() => view.read().isCurrent && isDeepStrictEqual(view.read().value, value));
const fails = (view, error) => until(() => view.read().error?.error === error);

/** A client that watches its own view. */
async function watcher(t, user, urls, options) {
  const errors = [];
  const me = await connect(urls, { ...patient, token: token(user), onError: (error) => errors.push(error), ...options });
  t.after(() => me.close());
  const [view, states] = [viewOf(me, Till, "own"), []];
  const stop = view.subscribe((state) => states.push(state));
  return { me, view, states, errors, stop };
}

describe("views", { concurrency: 6 }, () => {
  after(() => friend.close().then(() => node.stop()));

  test("the view is current again after kill -9 of its grain's node, and after a deploy of the gateway", async (t) => {
    const ttl = { MILLET_CLUSTER_SESSION_TTL_MS: "6000" };
    const front = await startNode({ ...ttl, MILLET_NODE_ROLES: "meta,gateway" });
    const startWorker = () => front.startGateway({ ...ttl, MILLET_NODE_ROLES: "worker" });
    const [doomed, leaving] = await Promise.all([startWorker(), front.startGateway(ttl)]);
    const { me, view, errors } = await watcher(t, "survivor", [leaving.url, front.url]);
    await show("survivor", ["unsaved"], me);
    await shows(view, ["unsaved"]);
    await doomed.stop();
    const heir = await startWorker();
    t.after(() => Promise.all([front.stop(), heir.stop()]));
    await shows(view, null);
    await leaving.stop("SIGTERM");
    await show("survivor", ["moved"], me);
    await shows(view, ["moved"]);
    deepEqual([me.url, errors], [front.url, []]);
  });

  test("through odd values, random edits and broken connections, a view equals the method's result", async (t) => {
    const net = await network(t, node);
    const { view, errors } = await watcher(t, "editor", net.url);
    const lines = readFileSync("../../codec/tests/patch/vectors.tsv", "utf8").split("\n").slice(0, 48);
    for (const [n, json] of ["[18446744073709551615]", ...lines.map((line) => line.split("\t")[0])].entries()) {
      if (n % 20 === 19) net.cut();
      await shows(view, await friend.grain(Till, "editor").show({ json }));
    }
    deepEqual(errors, []);
  });

  test("unchanged parts stay the same objects, also over a reconnect, during which the old value stays", async (t) => {
    const net = await network(t, node);
    const items = numbers(5).map((name) => ({ name }));
    await show("sharer", { items, gold: 1 });
    const { me, view, states } = await watcher(t, "sharer", net.url);
    await shows(view, { items, gold: 1 });
    items.unshift({ name: "first" });
    await show("sharer", { items, gold: 2 });
    await shows(view, { items, gold: 2 });
    net.down();
    await until(() => me.state === "resuming");
    await show("sharer", { items, gold: 3 });
    net.up();
    await shows(view, { items, gold: 3 });
    await me.close();
    const told = states.map(({ value, isCurrent, error }) => error?.error ?? `${value?.gold} ${isCurrent}`);
    deepEqual(told, ["undefined false", "1 true", "2 true", "2 false", "3 true", "logged_out"]);
    ok(view.read().error instanceof MilletError);
    equal(states[2].value.items[1], states[1].value.items[0]);
    equal(states[4].value.items, states[2].value.items);
    equal(view.read().value, undefined);
  });

  test("a room's view, beyond 63 KiB, comes with the join and goes with the leave", async (t) => {
    const { me } = await watcher(t, "member", node.url);
    // Five bytes for each in the request, and seven in the snapshot.
    const large = await friend.grain(Till, "hall").show({ json: `[${Array(12_000).fill("1e12")}]` });
    const view = viewOf(me, Till, "shared", "hall");
    view.subscribe(() => {});
    await fails(view, "not_in_room");
    await me.grain(Player).join({ room: "till:hall" });
    await shows(view, large);
    await me.grain(Player).leave({ room: "till:hall" });
    await fails(view, "not_in_room");
    equal(view.read().value, undefined);
  });

  test("a watch waits for the login, tells a refusal, and takes the place of one that has ended", async (t) => {
    const { me, view, stop } = await watcher(t, "late", node.url, { token: undefined });
    await me.grain(Player).sign_in({ user: "late", password: "secret" });
    await shows(view, null);
    const names = ["test.Till.nothing", "test.Till/friend.own", ...numbers(64).map((n) => `test.Till/${n}.shared`)];
    const views = names.map((name) => viewOf(me, name));
    views.forEach((view) => view.subscribe(() => {}));
    await Promise.all([fails(views[0], "unknown_route"), fails(views[1], "other_key"), fails(views[65], "BadArgument")]);
    stop();
    await fails(views[65], "not_in_room");
    equal(view.read().value, undefined);
  });

  test("a damaged patch and a handler that throws are reported, and the view goes on", async (t) => {
    const net = await network(t, node);
    await show("unlucky", ["a long text", 1]);
    const { view, errors } = await watcher(t, "unlucky", net.url);
    await shows(view, ["a long text", 1]);
    view.subscribe(({ value }) => ok(value?.[1] !== 2));
    net.cutsAt = (bytes) => {
      const at = bytes.indexOf("b28112", "hex");
      if (at >= 0) bytes[at + 1] = 0x87;
    };
    await show("unlucky", ["a long text", 2]);
    await shows(view, ["a long text", 2]);
    deepEqual([errors.map((error) => error.error ?? error.name), net.dials], [["bad_view", "AssertionError"], 1]);
  });
});
