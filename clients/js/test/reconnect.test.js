// Which servers a client accepts after a redirect.

import assert from "node:assert/strict";
import { networkTest, Server, texts } from "./network.js";
import { sleep } from "./simulated.js";

async function assertRefused(client, target) {
  const message = /n2\.test:7620.* cluster ID is theirs.* ours/;
  const warnings = [];
  client.on("warning", (warning) => warnings.push(warning.message));
  await assert.rejects(client.tryAcquire("jobs"), { code: "NO_ACTIVE", message });
  assert.equal(warnings.length, 1);
  assert.match(warnings[0], message);
  assert.deepEqual(target.requests("ARE"), []);
}

networkTest("a redirect to another cluster is refused until the IDs agree", async (network) => {
  const [standby, target] = network.cluster("ours", "theirs");
  const client = network.start("n1.test");
  await assertRefused(client, target);
  standby.report("theirs");
  assert.ok(await client.tryAcquire("jobs"));
});

for (const ids of [["ours", "ours"], ["", "theirs"], ["", ""]]) {
  networkTest(`a redirect with the IDs ${JSON.stringify(ids)} is followed`, async (network) => {
    network.cluster(...ids);
    assert.ok(await network.start("n1.test").tryAcquire("jobs"));
  });
}

for (const atFirst of ["ours", ""]) { // without an ID, the connection is accepted
  networkTest(`a starting target is not used, if the standby's first ID is "${atFirst}"`, async (network) => {
    const [standby, target] = network.cluster(atFirst, "");
    target.redirect = "";
    const refused = assert.rejects(network.start("n1.test").tryAcquire("jobs"), { code: "NO_ACTIVE", message: /another cluster/ });
    await sleep(500);
    standby.report("ours");
    standby.links[0].respond("M\0", 0, "", texts("n2.test:7620", "n2"));
    await sleep(500);
    Object.assign(target, { cluster: "theirs", redirect: null });
    await refused;
  });
}

networkTest("a redirect to a configured address is followed", async (network) => {
  const [, target] = network.cluster("ours", "theirs");
  target.redirect = "";
  target.peers = "n1#a";
  setTimeout(() => (target.redirect = null), 1000);
  assert.ok(await network.start("n1.test", "n2.test").tryAcquire("jobs"));
  assert.equal(target.links.length, 1);
});

for (const [how, redirect, nodes] of [["followed", "n2.test:7620", ""], ["discovered", "", "n2=n2.test:7620#b"]]) {
  networkTest(`a redirect to an open connection that was ${how} is checked too`, async (network) => {
    const [standby, target] = network.cluster("theirs", "theirs");
    [standby.redirect, target.redirect] = [redirect, ""];
    const client = network.start("n1.test");
    await sleep(10);
    standby.report("theirs", nodes);
    await assert.rejects(client.tryAcquire("other"), { code: "NO_ACTIVE" });
    await sleep(1000);
    assert.equal(target.links.length, 1);
    standby.report("ours");
    [standby.redirect, target.redirect] = ["n2.test:7620", null];
    standby.links[0].respond("M\0", 0, "", texts("n2.test:7620", "n2"));
    const before = target.requests("ARE").length;
    await assertRefused(client, { requests: (ops) => target.requests(ops).slice(before) });
  });
}

for (const failover of [false, true]) { // without one, no node lists or names another
  networkTest(`a name with several addresses keeps its lock ${failover ? "with" : "without"} a failover`, async (network) => {
    const servers = [1, 2, 3].map((n) => new Server(`n${n}`, `i${n}`, "ours", n === 1 ? null : ""));
    network.servers = Object.fromEntries(servers.map((server, i) => [`10.0.0.${i + 1}`, server]));
    network.names = { "all.test": Object.keys(network.servers).join(" ") };
    const lock = await network.start("all.test").acquire("jobs", { leaseMs: 9000, autoExtend: true });
    await sleep(100);
    if (failover) {
      for (const server of servers) server.report("ours", [1, 2, 3].map((n) => `n${n}=n${n}.test:7620#i${n}`).join(" "));
      await sleep(100);
      [network.refusing, servers[1].redirect] = [["10.0.0.1"], null];
    }
    for (const link of servers.flatMap(({ links }) => links)) link.destroy();
    await sleep(20_000);
    assert.ok(lock.held);
  });
}

networkTest("a reconnection needs DNS, and goes where the name leads then", async (network) => {
  const [old, next] = [new Server("n1", "a", "ours"), new Server("n1", "b", "rebuilt")];
  network.servers = { "10.0.0.1": old, "10.0.0.9": next };
  const client = network.start("n1.test");
  await sleep(100);
  network.names = {};
  for (const link of old.links) link.destroy();
  await assert.rejects(client.tryAcquire("jobs"), { code: "NO_ACTIVE", message: /n1\.test:7620: no name server/ });
  network.names = { "n1.test": "10.0.0.9" };
  assert.ok(await client.tryAcquire("jobs"));
  assert.deepEqual([old.links.length, next.links.length > 0], [2, true]);
});

networkTest("a slow lookup does not delay another name", async (network) => {
  network.cluster("ours", "ours");
  network.slowNames = { "n1.test": 20_000 };
  for (let n = 0; n < 3; n++) network.start("n1.test", "n2.test");
  const began = performance.now();
  for (const client of network.clients) await client.release("jobs", 7);
  assert.ok(performance.now() - began < 250 + 100); // a new client first waits for the other address
});
