// A release after a delay: nothing that the client does later may cut the delay short.

import assert from "node:assert/strict";
import { abort, simulated, sleep } from "./simulated.js";

const FINAL = 8;
const MINUTE = { afterMs: 60_000 };

const delays = (node) => node.requests("E").filter(({ options }) => options === FINAL).map(({ leaseMs }) => leaseMs);

simulated("it is the last request of withLock", {}, async (client, node) => {
  await client.withLock("jobs", { leaseMs: 3000, autoExtend: true }, async (lock) => {
    lock.signal.addEventListener("abort", () => lock.release());
    await lock.release(MINUTE);
    assert.equal(lock.held, false);
  });
  await sleep(100_000);
  assert.deepEqual([delays(node), node.requests("ER").length], [[60_000], 1]);
});

simulated("no delay, or the argument of a callback, is a release", {}, async (client, node) => {
  const all = [{ afterMs: 0 }, { afterMs: -1 }, null, "SIGTERM", 143, { rows: 1 }];
  for (const argument of all) {
    const lock = await client.acquire("jobs");
    await lock.release(argument);
    await assert.rejects(lock.release(MINUTE), { code: "RELEASED" });
  }
  assert.deepEqual([delays(node), node.released.length], [[], all.length]);
});

simulated("a bad delay loses nothing", {}, async (client, node) => {
  const lock = await client.acquire("jobs");
  for (const afterMs of [NaN, Infinity, "5", null]) await assert.rejects(lock.release({ afterMs }), { code: "INVALID_ARGUMENT" });
  assert.ok(lock.held);
  node.intercept("E", (request) => request.refuse(4));
  await assert.rejects(lock.release({ afterMs: 1e9 }), { serverCode: 4 });
  await lock.release();
  assert.deepEqual(node.released, [1]);
});

simulated("a replay spares the grant", { features: 1 }, async (client, node) => {
  const lock = await client.acquire("jobs");
  await lock.release(MINUTE);
  for (const link of node.links) link.destroy();
  await sleep(40_000);
  assert.deepEqual([node.requests("A").length, node.released], [2, []]);
});

simulated("the next release repeats a failed one", {}, async (client, node) => {
  const lock = await client.acquire("jobs");
  node.intercept("E", undefined, 100);
  await assert.rejects(lock.release(MINUTE), { code: "NO_ACTIVE" });
  const sent = delays(node).length;
  node.hook = () => false;
  await lock.release();
  assert.deepEqual([delays(node).length, node.released], [sent + 1, []]);
});

for (const [op, fail] of [
  ["E", (lock) => abort((signal) => lock.extend(5000, { signal }))],
  ["R", (lock) => assert.rejects(lock.release())],
]) {
  simulated(`an unanswered ${op} breaks the promise`, {}, async (client, node) => {
    const lock = await client.acquire("jobs");
    node.intercept(op, undefined, 100);
    await fail(lock);
    node.hook = () => false;
    await assert.rejects(lock.release(MINUTE), /sooner/);
    assert.deepEqual(delays(node), [60_000]);
  });
}

simulated("\"not held\" is a loss until the delay has passed", {}, async (client, node) => {
  const release = async (afterMs) => {
    const lock = await client.acquire("jobs");
    node.intercept("E", () => node.intercept("E", (request) => request.reply("N")));
    await lock.release({ afterMs });
  };
  await release(500);
  await assert.rejects(release(60_000), { code: "LOST" });
});

simulated("several keys", {}, async (client, node) => {
  const locks = await client.acquireAll(["a", "b"]);
  await locks.release(MINUTE);
  assert.deepEqual([delays(node), node.released], [[60_000, 60_000], []]);
});
