// Release and extension by key and token.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { Client } from "../src/index.js";
import { Node } from "./nodes.js";
import { simulate } from "./simulated.js";

const node = new Node();
let holder;
let other;

before(async () => {
  await node.start();
  [holder, other] = [new Client(node.address), new Client(node.address)];
});
after(async () => {
  await Promise.all([holder.close(), other.close()]);
  await node.stop("SIGKILL");
});

const leaseLeft = async (key) => (await node.lock(key)).holders[0].lease;

for (const whose of ["own", "another client's"]) {
  test(`${whose} grant`, async () => {
    const client = whose === "own" ? holder : other;
    const lock = await holder.acquire(whose, { leaseMs: 60_000 });
    const { key, token } = lock;
    assert.ok((await client.extend(key, token, 600_000)) >= 600_000);
    assert.ok((await client.extendAtLeast(key, token, 60_000)) >= 60_000);
    assert.ok((await leaseLeft(key)) > 500);
    assert.ok((await client.extend(key, token, 100_000)) >= 100_000);
    assert.ok((await leaseLeft(key)) > 500);
    if (client === holder) assert.ok(lock.remainingMs > 500_000);

    await assert.rejects(client.release("another key", token), { code: "LOST" });
    assert.equal(lock.held, true);
    await client.release(key, token);
    assert.equal((await node.lock(key)).state, "free");
    if (client === holder) assert.equal(lock.signal.reason.code, "RELEASED");
    for (const call of ["release", "extend", "extendAtLeast"]) {
      await assert.rejects(client[call](key, token), { code: "LOST", reason: "denied", key, token });
    }
  });
}

test("no handle of a released grant stays held", async () => {
  const ticket = new Uint8Array(16).fill(1);
  const locks = [await holder.acquire("twice", { leaseMs: 30_000, ticket }), await holder.acquire("twice", { leaseMs: 30_000, ticket })];
  await holder.release("twice", locks[0].token);
  assert.deepEqual(locks.map(({ held }) => held), [false, false]);
});

test("wrong arguments", async () => {
  for (const args of [["", 1], ["k"], ["k", "1"], ["k", 0], ["k", 1.5], ["k", 2 ** 53]]) {
    await assert.rejects(other.release(...args), { code: "INVALID_ARGUMENT" });
  }
  await assert.rejects(other.extend("k", 1, -1), { code: "INVALID_ARGUMENT" });
  await assert.rejects(other.extend("k", 1, 1000, { signal: AbortSignal.abort() }), { name: "AbortError" });
});

test("an unanswered extension ends after releaseRetryMs", () => simulate({}, async (client, silent) => {
  const { token } = await client.acquire("k", { leaseMs: 600_000 });
  silent.intercept("E", () => {}, Infinity);
  for (const each of [token, token + 1]) {
    const began = performance.now();
    await assert.rejects(client.extendAtLeast("k", each), { code: "NO_ACTIVE" });
    assert.ok(performance.now() - began < 5100);
  }
}));
