// The SDK under a gateway's rules: versions, rates, storms, and asking where to connect.

import { deepEqual, equal, ok, rejects } from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { connect } from "@millet/client";
import { locate } from "@millet/client/locate";
import WebSocket from "ws";
import { Player, network, numbers, scratch, startNode, token, until } from "./rig.js";

test("under a gateway's rules", async (t) => {
  const rules = join(scratch, "rules.toml");
  writeFileSync(rules, "min_version = '2'\nlogins_per_second = 4\nrates.'test.Player.log' = { calls = 1, per_ms = 900000 }");
  const node = {};
  const net = await network(t, node);
  Object.assign(node, await startNode({ MILLET_NODE_CLIENT_RULES_FILE: rules, MILLET_NODE_CLIENT_ADVERTISE: net.url }));
  t.after(() => node.stop());
  const options = { WebSocket, version: "2.1", patience: 20_000, timeout: 90_000, signal: t.signal };

  await t.test("an old client tries once", async () => {
    await rejects(connect(net.url, { ...options, version: "1.9" }), { error: "old_client", message: /2\.0\.0 is needed/ });
    equal(net.dials, 1);
  });

  await t.test("a client connects where it is told, and hears of a route's rate", async () => {
    await until(async () => (await locate(node.url)) === net.url);
    const me = await connect(node.url, { ...options, locate, token: token("ada") });
    equal(me.url, net.url);
    await me.grain(Player).log();
    await rejects(me.grain(Player).log(), (why) => why.error === "rate_limit" && why.retryAfter > 0);
    net.down();
    await until(() => me.url === node.url);
    equal(await locate(net.url), net.url);
    net.up();
    await me.close();
  });

  const logins = {
    token: (user) => connect(net.url, { ...options, token: token(user) }),
    method: async (user) => {
      const me = await connect(net.url, options);
      await me.grain(Player).sign_in({ user, password: "secret" });
      return me;
    },
  };
  for (const [way, logIn] of Object.entries(logins)) {
    await t.test(`a crowd that logs in by ${way} comes back until all are in`, async () => {
      const users = numbers(3);
      await until(async () => {
        net.dials = 0;
        const crowd = await Promise.all(users.map(logIn));
        deepEqual(crowd.map((me) => me.user), users);
        await Promise.all(crowd.map((me) => me.close()));
        ok(net.dials < 5 * users.length);
        return net.dials > users.length;
      });
    });
  }
});
