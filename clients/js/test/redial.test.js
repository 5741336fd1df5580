// When a client dials a node that is down.

import assert from "node:assert/strict";
import { EventEmitter } from "node:events";
import net from "node:net";
import { Client } from "../src/index.js";
import { LOSSY, simulated, sleep } from "./simulated.js";

/** @typedef {import("./simulated.js").SimulatedNode} SimulatedNode */

/** A reconnect interval that finds no node. */
const RARELY = { reconnectMs: 86_400_000 };

function refusedSocket() {
  const socket = Object.assign(new EventEmitter(), { unref() {}, setNoDelay() {}, setKeepAlive() {}, destroy() {} });
  process.nextTick(() => socket.emit("error", new Error("connection refused")));
  return socket;
}

/**
 * Ends the node's connections, and refuses dials for `ms`.
 *
 * @param {SimulatedNode} node
 * @param {number} ms
 * @returns {Promise<number[]>} the times of the refused dials, which grows
 */
async function stop(node, ms) {
  const refused = [];
  const back = performance.now() + ms;
  const { connect } = net;
  net.connect = () => {
    if (performance.now() >= back) return connect();
    refused.push(performance.now());
    return refusedSocket();
  };
  for (const link of node.links) link.destroy();
  await sleep(1);
  return refused;
}

/**
 * @param {(lock: import("../index.js").Lock) => unknown} call
 * @param {object} [options]
 * @returns {(client: Client) => Promise<() => unknown>}
 */
const onLock = (call, options) => async (client) => {
  const lock = await client.acquire("jobs", options);
  return () => call(lock);
};

// Each case returns what to do during the outage.
for (const [name, op, prepare] of [
  ["a release", "R", onLock((lock) => lock.release())],
  ["a delayed release", "E", onLock((lock) => lock.release({ afterMs: 60_000 }))],
  ["an extension", "E", onLock((lock) => lock.extend(60_000))],
  ["an automatic extension", "E", onLock(() => {}, { leaseMs: 9000, autoExtend: true })],
  ["a release by token", "R", (client) => () => client.release("other", 7)],
  ["an extension by token", "E", (client) => () => client.extend("other", 7)],
  ["the cleanup of an aborted acquire", "A", (client, node) => {
    const controller = new AbortController();
    node.intercept("A");
    client.acquire("jobs", { signal: controller.signal }).catch(() => {});
    return () => controller.abort();
  }],
]) {
  simulated(`${name} finds a node that is back in time`, RARELY, async (client, node) => {
    const duringOutage = await prepare(client, node);
    await sleep(2000);
    await stop(node, 4700);
    const before = node.requests(op).length;
    await Promise.all([duringOutage(), sleep(4910)]);
    assert.ok(node.requests(op).length > before);
  });
}

for (const [reconnectMs, least, most] of [[RARELY.reconnectMs, 25, 29], [50, 180, 240]]) {
  simulated(`releases share their dials, and delay none: reconnectMs ${reconnectMs}`, { reconnectMs }, async (client, node) => {
    const locks = [];
    for (; node.token <= 40; node.token++) locks.push(await client.acquire(`jobs/${node.token}`));
    const refused = await stop(node, 5000);
    await Promise.allSettled(locks.map((lock) => lock.release()));
    assert.ok(refused.length >= least && refused.length <= most, `${refused.length} dials`);
  });
}

simulated("a release dials every address", RARELY, async (_, node) => {
  await stop(node, 4700);
  const { connect } = net;
  net.connect = ({ port }) => (port === 3 ? connect() : refusedSocket());
  const client = new Client(["127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"], RARELY);
  await client.release("jobs", 7).finally(() => client.close());
});

simulated("the dials end with the release", RARELY, async (client, node) => {
  const lock = await client.acquire("jobs");
  const refused = await stop(node, 60_000);
  await assert.rejects(lock.release(), { code: "NO_ACTIVE" });
  const count = refused.length;
  await sleep(2000);
  assert.ok(refused.length <= count + 2);
});

simulated("a release that began during a dial does not hasten the next reconnection", RARELY, async (client, node) => {
  await stop(node, 0);
  node.delay("H", 100);
  await Promise.all([client.release("a", 7), sleep(50).then(() => client.release("b", 7))]);
  const refused = await stop(node, 2000);
  await sleep(300);
  assert.deepEqual(refused, []);
});

simulated("waiting acquires and replays keep the reconnect interval", { features: LOSSY, patience: true }, async (client, node) => {
  await client.withLock("replayed", () => {});
  await client.acquire("held", { leaseMs: 3_600_000, autoExtend: true });
  const refused = await stop(node, 24_000);
  await client.acquire("jobs");
  assert.ok(refused.length <= 2 * 11, `${refused.length} dials`);
});
