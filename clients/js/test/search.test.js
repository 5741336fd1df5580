// How long an active is looked for while none of the nodes serves.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Client } from "../src/index.js";
import "./mockable.js";
import { until } from "./nodes.js";
import { ScriptedNode } from "./scripted.js";
import { NOWHERE, simulated } from "./simulated.js";

// When the active then goes, the time to find the next begins anew.
simulated("whoever waits in line is served", {}, async (client, node) => {
  node.intercept("A", (request) => setTimeout(() => request.reply("M", NOWHERE), 4000), 4);
  await client.acquire("jobs", { waitMs: 300_000 });
  assert.equal(node.requests("A").length, 5);
});

/**
 * A request that finds one connection lost and the other not yet made has tried both.
 *
 * @param {Client} client
 */
const bothConnected = (client) =>
  until("both connections", () => client.status().connections.filter(({ state }) => state === "connected").length === 2);

/** @param {Client} client */
async function attempts(client) {
  for (let i = 0; i < 4; i++) {
    const [{ error }] = client.status().connections;
    await until("an attempt to connect", () => client.status().connections[0].error !== error);
  }
}

// However late it is by the clock, nobody has looked for the next active meanwhile.
test("a process that stands still in a failover goes on", async (t) => {
  let passed = 0;
  const real = performance.now.bind(performance);
  t.mock.method(performance, "now", () => real() + passed);
  const node = new ScriptedNode("n1", { active: true });
  const address = await node.start();
  const client = new Client(address, { reconnectMs: 100 });
  try {
    await bothConnected(client);
    node.goDown();
    const acquired = client.acquire("jobs", { waitMs: 300_000 });
    acquired.catch(() => {}); // awaited below
    await attempts(client);
    passed += 7000;
    await attempts(client);
    node.down = false;
    await (await acquired).release();
  } finally {
    await client.close();
    node.kill();
  }
});

simulated("whoever would not have waited for long does not look for long either", {}, async (client, node) => {
  node.intercept("A", (request) => request.reply("M", NOWHERE), Infinity);
  const began = performance.now();
  await assert.rejects(client.tryAcquire("jobs"), { code: "NO_ACTIVE" });
  const took = performance.now() - began;
  assert.ok(took > 5400 && took < 9000, `it took ${took} ms`);
});

test("all callers share the search", async () => {
  const node = new ScriptedNode("n1", { active: false });
  const other = new ScriptedNode("n2", { active: false });
  const client = new Client([await node.start(), await other.start()]);
  try {
    const acquired = Promise.all(Array.from({ length: 100 }, (_, i) => client.acquire(`jobs/${i}`)));
    const began = performance.now();
    await until("eight refusals", () => node.refused >= 8);
    assert.ok(performance.now() - began > 500, "there are pauses up to 200 ms");
    node.active = true;
    await acquired;
  } finally {
    await client.close();
    node.kill();
    other.kill();
  }
});

// It was asked who serves when the first one was looked for, and has kept that for itself.
test("a node that is trusted at once is asked at once", async (t) => {
  let passed = 0;
  const real = performance.now.bind(performance);
  t.mock.method(performance, "now", () => real() + passed);
  const node = new ScriptedNode("n1", { active: false });
  const other = new ScriptedNode("n2", { active: false });
  const client = new Client([await node.start(), await other.start()], { pingIntervalMs: 50, reconnectMs: 60_000 });
  try {
    await until("both connections", () => client.status().connections.every(({ state }) => state === "standby"));
    node.active = other.parks = true;
    await client.acquire("held"); // a release would be repeated, and begin the next search
    const { pings } = other;
    await until("an answer to a ping", () => other.pings > pings + 1);
    passed += 2000;
    node.kill();
    await until("the loss to be noticed", () => client.status().active === null);
    other.parks = false;
    other.active = true;
    const began = real();
    await (await client.acquire("jobs")).release();
    assert.ok(real() - began < 5000, "its caller slept for up to 10 s");
  } finally {
    await client.close();
    node.kill();
    other.kill();
  }
});

// While the cluster is split both sides may serve, and a lock is known only where it was taken.
test("of two actives the first is kept", async () => {
  const first = new ScriptedNode("n1", { active: true });
  const address = await first.start();
  const other = new ScriptedNode("n2", { active: true });
  const otherAddress = await other.start();
  other.goDown();
  const client = new Client([address, otherAddress], { reconnectMs: 100 });
  try {
    const lock = await client.acquire("jobs");
    other.down = false;
    await bothConnected(client);
    await lock.release();
    assert.deepEqual([first.released.length, other.released.length], [1, 0]);
  } finally {
    await client.close();
    first.kill();
    other.kill();
  }
});
