// What a slow name server or a busy thread pool does to a client.

import assert from "node:assert/strict";
import { Client } from "../src/index.js";
import { networkTest, Server } from "./network.js";
import { abort, assertAbout, sleep } from "./simulated.js";

/** @typedef {import("./network.js").Network} Network */

const [OLD, NEW] = ["10.0.0.1", "10.0.0.9"];

/**
 * Starts a node at "n1.test".
 *
 * @param {Network} network
 * @param {number} lookupMs
 */
function serve(network, lookupMs) {
  network.slowNames = { "n1.test": lookupMs };
  network.servers[OLD] = new Server("n1", "a", "ours");
  return network.servers[OLD];
}

/** @param {Server} node */
function disconnect(node) {
  for (const link of node.links) link.destroy();
}

const FIRST_CALLS = {
  acquire: (client) => client.acquire("jobs"),
  "limited acquire": (client) => client.acquire("jobs", { waitMs: 100 }),
  tryAcquire: (client) => client.tryAcquire("jobs"),
  release: (client) => client.release("jobs", 7),
  extend: (client) => client.extend("jobs", 7),
  ready: (client) => client.ready(),
};

for (const [name, call] of Object.entries(FIRST_CALLS)) {
  networkTest(`a first ${name} outlasts a slow lookup and a slow welcome`, async (network) => {
    serve(network, 25_000).delay("H", 4000, Infinity);
    const began = performance.now();
    await call(network.start("n1.test"));
    assertAbout(performance.now() - began, 29_000);
  });

  networkTest(`a first ${name} outlasts a slow lookup beside a standby`, async (network) => {
    serve(network, 25_000);
    network.servers[NEW] = new Server("n2", "b", "ours", "");
    await call(network.start(NEW, "n1.test"));
  });
}

networkTest("the limit of a first holders starts after the lookup", async (network) => {
  serve(network, 25_000).intercept("Q", undefined, Infinity);
  const began = performance.now();
  await assert.rejects(network.start("n1.test").holders("jobs"), { code: "NO_ACTIVE" });
  assertAbout(performance.now() - began, 35_000);
});

networkTest("a lookup has 30 s, and a signal or close ends a call sooner", async (network) => {
  serve(network, 40_000);
  const began = performance.now();
  const [client, closed] = [network.start("n1.test"), network.start("n1.test")];
  const timedOut = assert.rejects(client.tryAcquire("jobs"), { code: "NO_ACTIVE", message: /lookup of n1\.test .* within 30000 ms/ });
  await abort((signal) => client.holders("jobs", { signal }));
  await Promise.all([assert.rejects(closed.release("jobs", 7), { code: "CLOSED" }), closed.close()]);
  assertAbout(performance.now() - began, 100);
  await timedOut;
  assertAbout(performance.now() - began, 30_000);
});

networkTest("an idle client outlasts a slow lookup", async (network, t) => {
  serve(network, 5000);
  const connect = network.connect.bind(network);
  t.mock.method(network, "connect", (options) => {
    const socket = Object.assign(connect(options), { connecting: true });
    return socket.once("connect", () => (socket.connecting = false));
  });
  const client = network.start("n1.test");
  await sleep(5100);
  assert.deepEqual(client.status().connections.map(({ state }) => state), ["connected", "connected"]);
});

networkTest("a holder reconnects while its lookup waits for a thread", async (network, t) => {
  const node = serve(network, 0);
  const lock = await network.start("n1.test").acquire("jobs", { leaseMs: 3000, autoExtend: true });
  await sleep(100); // for the second connection
  network.slowNames = { "n1.test": 20_000 };
  const { mock } = t.mock.method(network, "lookup");
  disconnect(node);
  await sleep(19_000);
  assert.ok(lock.held);
  assert.equal(mock.callCount(), 1);
});

networkTest("a late lookup that has a new address is followed at once", async (network) => {
  const node = serve(network, 0);
  const client = new Client("n1.test", { reconnectMs: 10 });
  network.clients.push(client);
  await sleep(100);
  network.slowNames = { "n1.test": 1000 };
  network.names = { "n1.test": NEW };
  network.servers = { [NEW]: node }; // the old address hangs
  disconnect(node);
  const began = performance.now();
  await client.acquire("jobs");
  assertAbout(performance.now() - began, 1000);
});

for (const [when, welcomeMs] of [["before", 0], ["after", 2000]]) {
  networkTest(`an outdated address is left although its welcome comes ${when} the lookup`, async (network) => {
    const old = serve(network, 0);
    const client = network.start("n1.test");
    await sleep(100);
    network.slowNames = { "n1.test": 1000 };
    network.names = { "n1.test": NEW };
    network.servers[NEW] = new Server("n1", "b", "theirs");
    old.delay("H", welcomeMs, Infinity);
    disconnect(old);
    await sleep(10_000);
    assert.equal(old.links.filter(({ destroyed }) => !destroyed).length, 0);
    assert.ok(await client.tryAcquire("jobs"));
  });
}

networkTest("an outdated address is not used while the new one is slower", async (network) => {
  const old = serve(network, 0);
  network.clients.push(new Client("n1.test", { reconnectMs: 10 }));
  await sleep(100);
  network.slowNames = { "n1.test": 1000 };
  network.names = { "n1.test": NEW };
  network.servers[NEW] = new Server("n1", "b", "theirs");
  network.servers[NEW].delay("H", 4000, Infinity);
  old.delay("H", 2000, Infinity);
  disconnect(old);
  await sleep(3000);
  assert.equal(old.links.filter(({ destroyed }) => !destroyed).length, 0);
});

networkTest("a connection stays if the late lookup still has its address, or fails", async (network) => {
  const node = serve(network, 0);
  network.names = { "n1.test": `${OLD} 10.0.0.8` };
  network.clients.push(new Client("n1.test", { reconnectMs: 10 }));
  await sleep(100);
  network.slowNames = { "n1.test": 1000 };
  for (const names of [{ "n1.test": `${OLD} ${NEW}` }, {}]) {
    network.names = names;
    disconnect(node);
    node.links.length = 0;
    await sleep(900); // for the reconnect, but not its lookup
    const reconnected = node.links.filter(({ destroyed }) => !destroyed);
    await sleep(10_000);
    assert.ok(reconnected.length > 0 && reconnected.every(({ destroyed }) => !destroyed));
  }
});

networkTest("late lookups that each have another address do not keep closing connections", async (network, t) => {
  const node = serve(network, 0);
  network.start("n1.test");
  await sleep(100);
  network.slowNames = { "n1.test": 1000 };
  const lookup = network.lookup.bind(network);
  const { mock } = t.mock.method(network, "lookup", (host, done) => {
    const address = `10.0.1.${mock.callCount()}`;
    network.servers[address] = node;
    lookup(host, () => done(null, [{ address, family: 4 }]));
  });
  disconnect(node);
  await sleep(30_000);
  assert.ok(mock.callCount() <= 2, `${mock.callCount()} lookups`);
});

networkTest("a failed lookup deletes the last answer", async (network) => {
  const node = serve(network, 0);
  network.start("n1.test");
  await sleep(100);
  network.names = {};
  disconnect(node);
  await sleep(2000);
  network.slowNames = { "n1.test": 1000 };
  await sleep(10_000);
  assert.equal(node.links.length, 2);
});
