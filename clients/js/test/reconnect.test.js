// Which servers a client accepts after a redirect, and at an address that it reuses while DNS fails.

import assert from "node:assert/strict";
import dns from "node:dns";
import { test } from "node:test";
import { MAX_REMEMBERED, Remembered } from "../src/remembered.js";
import { networkTest, Server, texts } from "./network.js";
import { sleep } from "./simulated.js";

/** @typedef {import("./network.js").Network} Network */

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

for (const lookupMs of [1, 60_000]) {
  for (const [instance, cluster] of [["a", ""], ["restarted", "ours"]]) {
    networkTest(`the last address is reused if a lookup fails after ${lookupMs} ms, with instance ${instance}`, async (network) => {
      const lock = await network.drop(new Server("n1", "a", "earlier"), new Server("n1", instance, cluster), "ours");
      network.lookupMs = lookupMs;
      await sleep(20_000);
      assert.ok(lock.held);
    });
  }
}

networkTest("the last address is retried while the lookup hangs", async (network) => {
  const server = new Server("n1", "a", "ours");
  await network.drop(new Server("n1", "a", "ours"), server);
  Object.assign(network, { lookupMs: 60_000, refusing: ["10.0.0.1"] });
  await sleep(3000);
  network.refusing = [];
  await sleep(300);
  assert.ok(server.links.length > 0);
});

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
    network.names = {};
    for (const link of servers.flatMap(({ links }) => links)) link.destroy();
    await sleep(20_000);
    assert.ok(lock.held);
  });
}

networkTest("the error names a refused address", async (network) => {
  await network.drop(new Server("n1", "a", "ours"), new Server("n1", "b", "theirs"));
  const message = /no name server; at its last address, 10\.0\.0\.1: not a node of the cluster/;
  await assert.rejects(network.clients[0].tryAcquire("other"), { code: "NO_ACTIVE", message });
});

for (const [instance, ours, theirs] of [["a", "ours", "theirs"], ["a", "", ""], ["", "", ""]]) {
  networkTest(`another server at the last address is refused, with the IDs ${JSON.stringify([instance, ours])}`, async (network) => {
    const stranger = new Server("n1", instance && "b", theirs);
    const lock = await network.drop(new Server("n1", instance, ours), stranger);
    await sleep(20_000);
    assert.ok(!lock.held);
    assert.deepEqual(stranger.requests("ARE"), []);
  });
}

for (const [what, old] of [["hangs", undefined], ["is refused", new Server("n1", "b", "theirs")]]) {
  networkTest(`a slow lookup is still used if the last address ${what}`, async (network) => {
    const lock = await network.drop(new Server("n1", "a", "ours"), old);
    Object.assign(network, { names: { "n1.test": "10.0.0.9" }, lookupMs: 1000 });
    network.servers["10.0.0.9"] = new Server("n1", "c", "rebuilt");
    await sleep(20_000);
    assert.ok(lock.held);
  });
}

/**
 * Takes a bound lock through `old`. Then the connections drop, and slow lookups return `ips`.
 *
 * @param {Network} network
 * @param {Server | undefined} next the server at 10.0.0.9
 * @param {{ ips?: string, lookupMs?: number, redirect?: string | null }} how
 */
async function fallBack(network, next, { ips = "10.0.0.9", lookupMs = 1000, redirect = null } = {}) {
  const old = new Server("n1", "a", "ours", redirect);
  network.servers = { "10.0.0.1": old, "10.0.0.2": new Server("n2", "b", "ours"), "10.0.0.9": next };
  const lock = await network.start("n1.test").acquire("jobs", { leaseMs: 600_000, bound: true });
  await sleep(2000);
  network.names["n1.test"] = ips || undefined;
  network.lookupMs = lookupMs;
  for (const link of old.links) link.destroy();
  return { old, lock };
}

/**
 * @param {Network} network
 * @param {Server} server
 */
async function assertServedBy(network, server) {
  await sleep(30_000);
  const before = server.requests("A").length;
  for (let n = 0; n < 4; n++) await network.clients[0].acquire(`key-${before + n}`);
  assert.equal(server.requests("A").length - before, 4);
}

for (const how of [{ lookupMs: 1000 }, { lookupMs: 8000 }, { redirect: "n2.test:7620" }]) {
  networkTest(`the client moves with its name: ${JSON.stringify(how)}`, async (network) => {
    const next = new Server("n9", "c", "rebuilt");
    await fallBack(network, next, how);
    await assertServedBy(network, next);
  });
}

networkTest("the client stays until a new address welcomes it", async (network) => {
  const { old, lock } = await fallBack(network, undefined);
  await assertServedBy(network, old);
  assert.ok(lock.held);
  network.servers["10.0.0.9"] = new Server("n1", "c", "rebuilt");
  await assertServedBy(network, network.servers["10.0.0.9"]);
});

networkTest("the client moves after a DNS outage", async (network) => {
  const next = new Server("n9", "c", "rebuilt");
  const { old } = await fallBack(network, next, { ips: "" });
  await assertServedBy(network, old);
  network.names["n1.test"] = "10.0.0.9";
  await assertServedBy(network, next);
});

networkTest("a connection that never dropped moves too", async (network) => {
  const [old, next] = [new Server("n1", "a", "ours"), new Server("n1", "c", "rebuilt")];
  network.servers = { "10.0.0.1": old, "10.0.0.9": next };
  network.start("n1.test");
  await assertServedBy(network, old);
  Object.assign(network, { names: { "n1.test": "10.0.0.9" }, lookupMs: 1000 });
  old.links[0].destroy();
  await assertServedBy(network, next);
});

networkTest("the client moves although connections end before the lookup", async (network) => {
  const next = new Server("n9", "c", "rebuilt");
  const { old } = await fallBack(network, next, { lookupMs: 3000 });
  for (let n = 0; n < 20; n++) {
    await sleep(1000);
    for (const link of old.links) link.destroy();
  }
  assert.ok(next.links.length > 0);
});

for (const ips of ["", "10.0.0.9 10.0.0.1"]) {
  networkTest(`a lookup that returns "${ips}" changes nothing`, async (network) => {
    const { old } = await fallBack(network, new Server("n9", "c", "rebuilt"), { ips, lookupMs: 3000 }); // slower than any redial
    await assertServedBy(network, old);
  });
}

for (const next of [new Server("n1", "a", "ours"), new Server("n3", "c", "ours", "")]) {
  networkTest(`a name that rotates to ${next.name} keeps a bound lock`, async (network) => {
    const { old, lock } = await fallBack(network, next);
    await assertServedBy(network, next.redirect === null ? next : old);
    assert.ok(lock.held);
  });
}

networkTest("the old node list does not lead back", async (network) => {
  const next = new Server("n9", "c", "");
  const { old } = await fallBack(network, next, { ips: "" });
  await assertServedBy(network, old);
  old.report("ours", "n2=10.0.0.2:7620#b");
  network.names["n1.test"] = "10.0.0.9";
  await assertServedBy(network, next);
  for (const link of next.links) link.destroy();
  await network.clients[0].acquire("meanwhile");
  await assertServedBy(network, next);
});

networkTest("an old redirect does not lead back", async (network) => {
  const next = new Server("n2", "c", "rebuilt");
  const { old, lock } = await fallBack(network, next, { lookupMs: 3000 });
  await lock.release();
  await sleep(1500);
  await network.clients[0].tryAcquire("meanwhile"); // leaves no release to repeat, which would start a search
  old.links.at(-1).respond("M\0", 0, "", texts("n2.test:7620", "n2")); // its lookup ends after the move
  await assertServedBy(network, next);
});

networkTest("a name that rotates to a starting node keeps a bound lock", async (network) => {
  const { lock } = await fallBack(network, new Server("n3", "c", "", ""), { redirect: "n2.test:7620" });
  await sleep(30_000);
  assert.ok(lock.held);
});

networkTest("repeated lookups do not overlap, so that the process can exit", async (network) => {
  for (let n = 0; n < 3; n++) network.start("n1.test");
  await fallBack(network, undefined, { lookupMs: 5000 });
  await sleep(10_000);
  const before = dns.lookup.mock.callCount();
  await sleep(60_000);
  const lookups = dns.lookup.mock.callCount() - before;
  assert.ok(lookups > 0 && lookups <= 12, `${lookups} lookups of 5 s in a minute`);
});

test("the memory of addresses is limited", () => {
  const remembered = new Remembered();
  const addresses = Array.from({ length: MAX_REMEMBERED + 1 }, (_, n) => ({ host: "n1.test", name: `n1.test:${n}` }));
  for (const address of [...addresses.slice(0, -1), addresses[0], addresses.at(-1)]) remembered.add(address, "10.0.0.1", { cluster: "ours" });
  assert.deepEqual(addresses.filter((address) => !remembered.get(address)), [addresses[1]]);
});
