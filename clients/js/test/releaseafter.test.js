// A release after a delay: nothing that the client does later may cut the delay short.

import assert from "node:assert/strict";
import { abort, LOSSY, NOWHERE, simulated, sleep } from "./simulated.js";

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

simulated("a replay spares the grant", { features: LOSSY }, async (client, node) => {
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

const outcome = (release) => release.then(() => "kept", ({ code, message }) => (/sooner/.test(message) ? `${code}, sooner` : code));
const redirect = (request, inDoubt) => request.reply("M", Buffer.from([...NOWHERE, inDoubt]));

simulated("the delay is rounded up, for any kind of lock", {}, async (client, node) => {
  for (const options of [{}, { leaseMs: 30_000, ticket: Buffer.from("0123456789abcdef") }, { bound: true }]) {
    await (await client.acquire("jobs", options)).release({ afterMs: 0.1 });
  }
  assert.deepEqual([delays(node), node.released], [[1, 1, 1], []]);
});

for (const [name, leaseMs, afterMs, end, wanted] of [
  ["a dropped shortening", 10_000, 20_000, (request) => request.link.destroy(), "NO_ACTIVE, sooner"],
  ["a shortening in doubt", 10_000, 20_000, (request) => redirect(request, 1), "NO_ACTIVE, sooner"],
  ["a redirected shortening", 10_000, 20_000, (request) => redirect(request, 0), "kept"],
  ["an answered shortening", 10_000, 20_000, (request) => request.link.node.answer(request), "kept"],
  ["an unanswered shortening to the delay", 20_000, 20_000, () => {}, "kept"],
  ["an unanswered longer lease", 40_000, 60_000, () => {}, "kept"],
]) {
  simulated(`after ${name}: ${wanted}`, {}, async (client, node) => {
    const lock = await client.acquire("jobs");
    node.intercept("E");
    await abort((signal) => lock.extend(leaseMs, { signal }));
    end(node.requests("E")[0]);
    await sleep(100);
    assert.deepEqual([await outcome(lock.release({ afterMs })), delays(node)], [wanted, [afterMs]]);
  });
}

for (const [failed, afterMs, wanted] of [
  [[20_000], 20_000, "kept"], [[20_000], 10_000, "kept"], [[20_000], 0, "kept"], [[20_000], -1, "kept"],
  [[20_000], 30_000, "NO_ACTIVE, sooner"], [[10_000, 30_000], 20_000, "NO_ACTIVE, sooner"],
]) {
  simulated(`a delay of ${afterMs} after failed ones of ${failed}: ${wanted}`, { releaseRetryMs: 500 }, async (client, node) => {
    const lock = await client.acquire("jobs");
    node.intercept("E", undefined, failed.length);
    for (const ms of failed) assert.equal(await outcome(lock.release({ afterMs: ms })), "NO_ACTIVE");
    assert.equal(await outcome(lock.release({ afterMs })), wanted);
    assert.equal(await outcome(lock.release(MINUTE)), "RELEASED");
    assert.deepEqual([delays(node), node.released], afterMs > 0 ? [[...failed, afterMs], []] : [failed, [1]]);
  });
}

simulated("another refusal keeps the delay, also for several keys", {}, async (client, node) => {
  const locks = await client.acquireAll(["jobs"]);
  node.intercept("E", (request) => request.refuse(3));
  await assert.rejects(locks.release(MINUTE), { serverCode: 3 });
  await locks.release({});
  assert.deepEqual([delays(node), node.released], [[60_000, 60_000], []]);
});

simulated("a second call changes nothing, and fails if it asks for more", {}, async (client, node) => {
  const lock = await client.acquire("jobs");
  const outcomes = await Promise.all([60_000, 0, 1000, 60_000, 60_001].map((afterMs) => outcome(lock.release({ afterMs }))));
  assert.deepEqual([outcomes, delays(node), node.released], [["kept", "kept", "kept", "kept", "RELEASED"], [60_000], []]);
});

for (const doubts of [[], [0], [1], [1, 0]]) {
  simulated(`only a try in doubt explains "not held": [${doubts}]`, {}, async (client, node) => {
    const lock = await client.acquire("jobs");
    const left = [...doubts];
    node.intercept("E", (request) => setTimeout(() => (left.length > 0 ? redirect(request, left.shift()) : request.reply("N")), 100), 3);
    assert.equal(await outcome(lock.release({ afterMs: 50 })), doubts.includes(1) ? "kept" : "LOST");
  });
}

simulated("a loss outranks an unanswered shortening", {}, async (client, node) => {
  const lock = await client.acquire("jobs");
  node.intercept("E", () => node.intercept("E", (request) => request.reply("N")));
  await abort((signal) => lock.extend(5000, { signal }));
  assert.equal(await outcome(lock.release(MINUTE)), "LOST");
});

simulated("a lock that has expired is not kept", {}, async (client, node, block) => {
  const lock = await client.acquire("jobs");
  block(30_000);
  assert.deepEqual([await outcome(lock.release(MINUTE)), delays(node)], ["LOST", []]);
});

for (const [afterMs, released] of [[600, []], [400, [1]]]) {
  simulated(`a replay spares the grant of a failed call for its delay of ${afterMs}`, { features: LOSSY, releaseRetryMs: 100 }, async (client, node) => {
    const lock = await client.acquire("jobs");
    node.intercept("E");
    assert.equal(await outcome(lock.release({ afterMs })), "NO_ACTIVE");
    await sleep(500);
    node.requests("A")[0].link.destroy();
    await sleep(1000);
    assert.deepEqual([node.requests("A").length, node.released], [2, released]);
  });
}
