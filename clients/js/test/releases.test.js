// Releases and turns that were answered by an active which is then lost: the next one may not have heard of them.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "../src/index.js";
import "./mockable.js";
import { until } from "./nodes.js";
import { ScriptedNode } from "./scripted.js";

/** @param {(client: Client, first: ScriptedNode, second: ScriptedNode) => Promise<void>} work */
async function withTwo(work) {
  const first = new ScriptedNode("n1", { active: true });
  const second = new ScriptedNode("n2", { active: false });
  const client = new Client([await first.start(), await second.start()]);
  try {
    await until("two connections", () => client.status().connections.every(({ state }) => state !== "disconnected"));
    await work(client, first, second);
  } finally {
    await client.close();
    first.kill();
    second.kill();
  }
}

/** @param {string[]} done */
const keysOf = (done) => done.map((one) => one.replace(/ \w+$/, ""));

/**
 * Stops the client's clock, so that nothing takes too long on a slow machine. Returns what has it go on.
 *
 * @param {import("node:test").TestContext} t
 */
function stopClock(t) {
  const stopped = performance.now();
  const { mock } = t.mock.method(performance, "now", () => stopped);
  return () => mock.restore();
}

/**
 * Like `stopClock`, for steps that need timers: the clock advances by at most 10 ms between two readings.
 *
 * @param {import("node:test").TestContext} t
 */
function skipStalls(t) {
  const real = performance.now.bind(performance);
  let last = real();
  let time = last;
  const { mock } = t.mock.method(performance, "now", () => {
    const passed = real() - last;
    last += passed;
    time += Math.min(passed, 10);
    return time;
  });
  return () => mock.restore();
}

async function takeOver(first, second) {
  first.kill();
  await sleep(100);
  second.active = true;
}

test("releases that only the lost active knew of are repeated, and turns withdrawn", (t) => withTwo(async (client, first, second) => {
  const goOn = stopClock(t); // they are remembered for a second
  const keys = Array.from({ length: 200 }, (_, i) => `jobs/${i}`);
  const locks = await Promise.all(keys.map((key, i) => client.acquire(key, { shared: i % 2 === 0 })));
  await Promise.all(locks.map((lock) => lock.release()));
  goOn();
  await takeOver(first, second);
  await until("their repeats", () => second.released.length >= keys.length && second.withdrawn.length >= keys.length);
  assert.deepEqual(second.released.sort(), first.released.sort());
  assert.deepEqual(second.withdrawn.sort(), first.granted.sort());
}));

test("a release that got \"not held\" is repeated too, since the node may lose an earlier try", (t) => withTwo(async (client, first, second) => {
  const goOn = stopClock(t);
  const lock = await client.acquire("jobs");
  first.replies = [["N", Buffer.alloc(0)]];
  await assert.rejects(lock.release(), /not held/);
  goOn();
  await takeOver(first, second);
  await until("the repeat", () => keysOf(second.released).includes("jobs"));
}));

test("a response that was delayed does not show that the active node outlived a release", (t) => withTwo(async (client, first, second) => {
  let time = performance.now();
  const { mock } = t.mock.method(performance, "now", () => time);
  const lock = await client.acquire("jobs");
  await client.withLock("earlier", () => {});
  first.replies = [null];
  const released = lock.release();
  while (first.unanswered.length === 0) await sleep(1);
  time += 1001;
  first.unanswered[0].send(["R", Buffer.alloc(0)]);
  await released;
  mock.restore();
  await takeOver(first, second);
  await until("the repeat", () => keysOf(second.released).includes("earlier"));
}));

test("those of a key which the client holds again wait", (t) => withTwo(async (client, first, second) => {
  const goOn = stopClock(t);
  for (const key of ["jobs", "other"]) await client.withLock(key, () => {});
  await client.withLock("jobs", async () => {
    goOn();
    await takeOver(first, second);
    await until("the repeat", () => second.released.length > 0 && second.withdrawn.length > 0);
    await client.withLock("fresh", () => {});
    assert.deepEqual(keysOf(second.released), ["other", "fresh"]);
    assert.deepEqual(keysOf(second.withdrawn), ["other"]);
  });
  await until("the other repeats", () => second.released.length === 4 && second.withdrawn.length === 3);
  assert.ok(second.released.includes(first.released[0], 2));
  assert.deepEqual(second.withdrawn.sort(), first.granted.sort());
}));

test("so does that of a lock which came with the end of its connection", () => withTwo(async (client, first) => {
  first.raves = true;
  await client.withLock("jobs", async () => {
    await client.withLock("fresh", () => {});
    await sleep(50);
    assert.deepEqual(first.withdrawn, []);
  });
  await until("its withdrawal", () => first.withdrawn.length > 0);
  assert.deepEqual(first.withdrawn, first.granted.slice(0, 1));
}));

// Else its holder would be told that he had not held it.
test("a lock that is being released is left to that", () => withTwo(async (client, first) => {
  first.raves = true;
  first.lingers = true;
  await client.withLock("jobs", () => {});
  await until("its withdrawal", () => first.withdrawn.length > 0);
  assert.deepEqual(first.withdrawn, first.granted);
  assert.deepEqual(first.released, ["jobs 1"]);
}));

// Not a ticket from before a switchover, nor a lock with a ticket of the user's: somebody may have taken that up again. Who would not wait
// has no turn.
test("nothing else is repeated or withdrawn", (t) => withTwo(async (client, first, second) => {
  const goOn = skipStalls(t);
  await client.withLock("handed over", () => {});
  first.handOver();
  first.active = true;
  await client.withLock("named", { ticket: randomBytes(16) }, () => {});
  await client.withLock("last", { waitMs: 0 }, () => {});
  await client.withLock("last", () => {});
  assert.deepEqual(keysOf(first.released), ["handed over", "named", "last", "last"]);
  goOn();
  await takeOver(first, second);
  await until("the repeats", () => second.released.length > 2 && second.withdrawn.length > 0);
  await client.withLock("fresh", () => {});
  assert.deepEqual(keysOf(second.released).sort(), ["fresh", "handed over", "last", "last"]);
  assert.deepEqual(second.withdrawn, first.granted.slice(-1));
}));

test("a client that is closed repeats nothing", { timeout: 30_000 }, (t) => withTwo(async (client, first) => {
  await client.withLock("jobs", () => {});
  first.kill();
  await sleep(100);
  stopClock(t); // close would wait a second for what must not stay behind
  await client.close();
}));

test("a process that stood still does not blame the node", () => withTwo(async (other, first) => {
  const client = new Client(other.status().connections[0].address, { releaseRetryMs: 300 });
  try {
    for (const wait of [() => null, () => new Promise(setImmediate)]) { // the release has left, or not yet
      const lock = await client.acquire("jobs");
      const released = lock.release();
      await wait();
      for (const began = performance.now(); performance.now() - began < 700; );
      await released;
    }
    assert.equal(new Set(first.released).size, 2);
  } finally {
    await client.close();
  }
}));
