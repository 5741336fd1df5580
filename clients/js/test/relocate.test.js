// Which connections a client keeps when a name moves, and which certificates it accepts then.

import assert from "node:assert/strict";
import dns from "node:dns";
import tls from "node:tls";
import { withEnv } from "../src/env.js";
import { Client } from "../src/index.js";
import { networkTest, Server } from "./network.js";
import { sleep } from "./simulated.js";

/** @typedef {import("./network.js").Network} Network */

const [ACTIVE, STANDBY] = [null, ""]; // as a Server's redirect
const [N1, N2, N9] = ["10.0.0.1", "10.0.0.2", "10.0.0.9"];

/** A lookup that outlasts every dial by name. */
const SLOW_MS = 6000;

/**
 * Connects a client. n2 is active, and n1 redirects to it.
 *
 * @param {Network} network
 * @param {{ configured?: string, cluster?: string, tls?: object | boolean }} how
 */
async function begin(network, { configured = "n2", cluster = "ours", ...options } = {}) {
  network.cluster(cluster, cluster);
  const client = new Client(configured.split(" ").map((name) => `${name}.test`), options);
  network.clients.push(client);
  await client.ready();
  await sleep(2000);
  return client;
}

/**
 * @param {Network} network
 * @param {string} ips
 * @param {string} old the address of the node whose name moves, and whose connections drop
 */
function move(network, ips, old = N2) {
  network.names[`${network.servers[old].name}.test`] = ips || undefined;
  network.lookupMs = SLOW_MS;
  for (const link of network.servers[old].links) link.destroy();
}

/**
 * @param {Network} network
 * @param {string} wanted
 */
async function assertConnected(network, wanted) {
  await sleep(60_000);
  const found = Object.values(network.servers).filter(({ links }) => links.some(({ destroyed }) => !destroyed));
  assert.equal(found.map(({ name }) => name).join(" "), wanted);
}

for (const [name, configured, moved, cluster, theirs, role, wanted] of [
  ["active to a standby of its cluster", "n2", N2, "ours", "ours", STANDBY, "n2"],
  ["active to a starting node", "n2", N2, "ours", "", STANDBY, "n2"],
  ["standalone to a starting node", "n2", N2, "", "", STANDBY, "n2"],
  ["standalone to standalone", "n2", N2, "", "", ACTIVE, "n9"],
  ["active to an active of its cluster", "n2", N2, "ours", "ours", ACTIVE, "n9"],
  ["active to a standby of another cluster", "n2", N2, "ours", "theirs", STANDBY, "n9"],
  ["standby to a standby of its cluster", "n1", N1, "ours", "ours", STANDBY, "n2 n9"],
  ["standby to a starting node", "n1", N1, "ours", "", STANDBY, "n1 n2"],
  ["standby to another cluster", "n1", N1, "ours", "theirs", ACTIVE, "n9"],
  ["standby to a standby of another cluster", "n1", N1, "ours", "theirs", STANDBY, "n9"],
  ["one of two configured names", "n1 n2", N1, "ours", "theirs", STANDBY, "n2 n9"],
  ["a redirect's name within its cluster", "n1", N2, "ours", "ours", ACTIVE, "n1 n9"],
  ["a redirect's name to another cluster", "n1", N2, "ours", "theirs", ACTIVE, "n1 n2"],
]) {
  networkTest(`which connections a move ends: ${name}`, async (network) => {
    const client = await begin(network, { configured, cluster });
    network.servers[N9] = new Server("n9", "c", theirs, role);
    move(network, N9, moved);
    await client.tryAcquire("jobs", { leaseMs: 600_000 });
    await assertConnected(network, wanted);
    if (moved === N1) assert.equal(network.servers[N2].links.length, 1);
    await client.close();
    await assertConnected(network, "");
  });
}

for (const [name, first, later, wanted] of [
  ["before an outage", N9, undefined, "n9"],
  ["moved twice", "10.0.0.7", N9, "n9"],
  ["moved on", N9, "10.0.0.7", "n2"],
  ["moved back", N9, N2, "n2"],
  ["confirmed", N2, N9, "n2"],
  ["behind an address that hangs", "", `10.0.0.7 ${N9}`, "n9"],
  ["behind a standby", "", `${N1} ${N9}`, "n9"],
]) {
  networkTest(`the latest lookup that succeeded counts: ${name}`, async (network) => {
    await begin(network);
    move(network, first);
    await assertConnected(network, "n2");
    network.names["n2.test"] = later;
    await assertConnected(network, "n2");
    network.servers[N9] = new Server("n9", "c", "theirs");
    await assertConnected(network, wanted);
  });
}

networkTest("the new address is remembered", async (network) => {
  await begin(network);
  network.servers[N9] = new Server("n9", "c", "theirs");
  move(network, N9);
  await assertConnected(network, "n9");
  assert.equal(network.servers[N9].links.filter(({ destroyed }) => !destroyed).length, 2);
  network.names = {};
  for (const link of network.servers[N9].links) link.destroy();
  await assertConnected(network, "n9");
});

for (const [what, change] of [["a dial by name", { lookupMs: 1 }], ["a failed dial", { refusing: [N2] }]]) {
  networkTest(`a lookup from before ${what} does not confirm the old address`, async (network) => {
    await begin(network);
    move(network, N2);
    await sleep(2000);
    move(network, N2);
    Object.assign(network, change);
    await sleep(30_000);
    network.servers[N9] = new Server("n9", "c", "theirs");
    network.refusing = [];
    move(network, N9);
    await assertConnected(network, "n9");
  });
}

networkTest("a connection that is already at the new address stays", async (network) => {
  await begin(network);
  network.servers[N9] = new Server("n9", "c", "theirs");
  network.names["n2.test"] = N9;
  for (const [i, lookupMs] of [SLOW_MS, 1].entries()) {
    network.lookupMs = lookupMs;
    network.servers[N2].links[i].destroy();
    await sleep(2000);
  }
  await assertConnected(network, "n9");
  assert.equal(network.servers[N9].links.length, 2);
});

networkTest("an idle client soon gives up a new address that hangs, so that the process can exit", async (network, t) => {
  await begin(network);
  const connect = network.connect.bind(network);
  const { mock } = t.mock.method(network, "connect", (options) => Object.assign(connect(options), { connecting: options.host === N9 }));
  move(network, N9);
  await sleep(SLOW_MS + 3500);
  assert.deepEqual(mock.calls.filter(({ result }) => result.connecting).map(({ result }) => result.destroyed), [true, true]);
});

networkTest("a move is retried at the reconnect interval", async (network) => {
  await begin(network);
  move(network, N1);
  await sleep(2000);
  network.lookupMs = 1;
  await sleep(60_000);
  const dials = network.servers[N1].links.length;
  assert.ok(dials >= 30 && dials <= 50, `two connections have made ${dials} dials in a minute`);
});

networkTest("lookups that fail slowly leave time for the process to exit", async (network) => {
  await begin(network);
  move(network, "");
  await sleep(10_000);
  const before = dns.lookup.mock.callCount();
  await sleep(240_000);
  const lookups = dns.lookup.mock.callCount() - before;
  assert.ok(lookups > 0 && lookups <= 24, `${lookups} lookups of 6 s in four minutes`);
});

networkTest("close ends a move in progress", async (network) => {
  const client = await begin(network);
  const silent = new Server("n9", "c", "theirs");
  silent.hook = () => true;
  network.servers[N9] = silent;
  move(network, `${N9} ${N1}`);
  await sleep(SLOW_MS + 2500);
  await client.close();
  assert.deepEqual(silent.links.map(({ destroyed }) => destroyed), [true, true]);
  await sleep(30_000);
  assert.equal(network.servers[N1].links.length, 0);
});

networkTest("a waiter moves and ends the old lock", async (network) => {
  const client = await begin(network);
  const first = await client.acquire("jobs", { leaseMs: 600_000 });
  network.servers[N2].intercept("A", undefined, Infinity);
  network.servers[N9] = new Server("n9", "c", "theirs");
  setTimeout(() => move(network, N9), 1000);
  await client.withLock("jobs", () => assert.ok(!first.held));
});

/**
 * Simulates the handshake, so that only the name in a server's `certified` decides. certificates.js tests real ones.
 *
 * @param {Network} network
 * @param {import("node:test").TestContext} t
 */
function simulateTls(network, t) {
  return t.mock.method(tls, "connect", (options) => {
    const socket = network.connect(options);
    socket.authorized = true;
    socket.getPeerCertificate = () => ({ subject: {}, subjectaltname: socket.node.certified ?? "DNS:n2.test, DNS:locks.test" });
    return socket.once("connect", () => socket.emit("secureConnect"));
  }).mock;
}

for (const [name, options, right] of [
  ["true", true, "DNS:n2.test"],
  ["HOLDFAST_TLS", withEnv({ HOLDFAST_TLS: "true" }, {}).tls, "DNS:n2.test"],
  ["a CA and a key pair", { ca: "ca", cert: "cert", key: "key" }, "DNS:n2.test"],
  ["an undefined servername", { servername: undefined }, "DNS:n2.test"],
  ["HOLDFAST_TLS_SERVER_NAME", withEnv({ HOLDFAST_TLS_SERVER_NAME: "locks.test" }, {}).tls, "DNS:locks.test"],
]) {
  for (const ip of [N2, N9]) {
    for (const certified of ["DNS:n2.test", "DNS:locks.test", `IP Address:${ip}`]) {
      networkTest(`TLS with ${name} verifies ${certified} at the ${ip === N2 ? "last" : "new"} address`, async (network, t) => {
        const handshakes = simulateTls(network, t);
        await begin(network, { tls: options });
        move(network, ip);
        const target = Object.assign(new Server("n9", "c", "ours"), { certified });
        network.servers[ip] = target;
        await sleep(SLOW_MS + 3000);
        assert.ok(target.links.length > 0 && target.links.every(({ authorized }) => authorized));
        assert.equal(target.requests("H").length > 0, certified === right);
        for (const { arguments: [{ ca, cert, key }] } of handshakes.calls) {
          assert.deepEqual([ca, cert, key], [options.ca, options.cert, options.key]);
        }
      });
    }
  }
}

networkTest("a move uses the lookup of the TLS options, and survives its failures", async (network, t) => {
  simulateTls(network, t);
  const lookup = t.mock.fn((host, { all }, done) => done(null, all ? [{ address: N9, family: 4 }] : N9));
  await begin(network, { tls: { lookup } });
  const calls = lookup.mock.callCount();
  lookup.mock.mockImplementationOnce(() => assert.fail("a lookup that throws"), calls);
  lookup.mock.mockImplementationOnce((host, options, done) => setTimeout(() => done(new Error("no name server")), 1), calls + 1);
  network.servers[N9] = new Server("n9", "c", "theirs");
  move(network, N2);
  await assertConnected(network, "n9");
});
