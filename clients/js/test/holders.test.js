// Values, slots, resizing, and asking who holds a key, against real nodes.

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { Client } from "../src/index.js";
import { Cluster, NOTICES_SILENCE, Node, until } from "./nodes.js";

const scratch = mkdtempSync(join(tmpdir(), "holdfast-holders-"));
const node = new Node();
let client;

before(async () => {
  await node.start();
  client = new Client(node.address, { owner: "me" });
});
after(async () => {
  await client.close();
  await node.stop("SIGKILL");
  rmSync(scratch, { recursive: true });
});

const values = (holders) => holders.map(({ value }) => value);
const nextValues = async (follower) => values((await follower.next()).value);

test("a value lasts as long as its grant", async () => {
  const value = `\0\n${"é".repeat(127)}`;
  await client.lead("value", { value, leaseMs: 60_000 }, async ({ token, slot }) => {
    const holders = await client.holders("value");
    const [{ remainingMs, ...holder }] = holders;
    assert.deepEqual(holder, { owner: "me", value, token, slot: null, weight: 1, slotNumbers: [], resource: null });
    assert.ok(remainingMs > 1000 && remainingMs <= 60_000);
    assert.deepEqual([holders.total, holders.shared, slot], [1, false, null]);
  });
  assert.equal((await client.holders("value")).length, 0);
});

test("wrong arguments", async () => {
  const wrong = { code: "INVALID_ARGUMENT" };
  for (const value of [`${"é".repeat(128)}x`, "\ud800", 1, null]) await assert.rejects(client.acquire("k", { value }), wrong);
  for (const options of [{ resize: 1 }, { resize: true, shared: true }]) await assert.rejects(client.acquire("k", options), wrong);
  for (const args of [[""], ["k", { signal: 1 }], ["k", { waitMs: 1 }]]) {
    await assert.rejects(client.holders(...args), wrong);
    assert.throws(() => client.follow(...args), wrong);
  }
});

test("the lowest free slot", async () => {
  const [first, second] = [await client.acquire("gpu", { slots: 3 }), await client.acquire("gpu", { slots: 3 })];
  await first.release();
  const [third] = await client.acquireAll(["gpu"], { slots: 3 });
  assert.deepEqual([first.slot, second.slot, third.slot], [0, 1, 0]);
  assert.deepEqual((await client.holders("gpu")).map(({ slot }) => slot), [1, 0]);
});

test("resize", async () => {
  const old = await client.acquire("pool", { slots: 2 });
  await assert.rejects(client.acquire("pool", { slots: 3 }), { code: "MISMATCH" });
  const grow = async () => (await client.tryAcquire("pool", { slots: 3, resize: true }))?.slot;
  assert.deepEqual([await grow(), await grow(), (await client.holders("pool")).slots], [1, undefined, 2]);
  await old.release();
  assert.deepEqual([await grow(), await grow(), (await client.holders("pool")).slots], [0, 2, 3]);
});

test("an answer in many frames", async () => {
  const wanted = Array.from({ length: 1001 }, (_, i) => String(i).padStart(256));
  for (const value of wanted) await client.acquire("many", { shared: true, value, leaseMs: 600_000 });
  for (const holders of [await client.holders("many"), (await client.follow("many").next()).value]) {
    assert.deepEqual([values(holders), holders.total, holders.shared], [wanted.slice(0, 1000), 1001, true]);
  }
});

test("follow skips extensions and reaches the latest state", async () => {
  const follower = client.follow("leader");
  assert.deepEqual(await nextValues(follower), []);
  const lock = await client.acquire("leader", { value: "a" });
  assert.deepEqual(await nextValues(follower), ["a"]);
  const change = nextValues(follower);
  await lock.extend(60_000);
  await lock.release();
  assert.deepEqual(await change, []);
  await client.withLock("leader", { value: "b" }, () => {});
  await client.acquire("leader", { value: "c" });
  assert.deepEqual(await nextValues(follower), ["c"]);
});

test("what each scope sees", async (t) => {
  const file = join(scratch, "tokens");
  const line = (name) => `${JSON.stringify({ name, scopes: [name], sha256: createHash("sha256").update(name).digest("hex") })}\n`;
  writeFileSync(file, line("lock") + line("read"));
  const guarded = await new Node({ HOLDFAST_TOKENS_FILE: file }).start();
  const clients = ["lock", "read", "?"].map((authToken) => new Client(guarded.address, { authToken }));
  t.after(() => Promise.all([...clients.map((each) => each.close()), guarded.stop("SIGKILL")]));
  const [locker, reader, stranger] = clients;
  await locker.acquire("jobs", { value: "here" });
  assert.deepEqual((await reader.holders("jobs")).map(({ value, token }) => [value, token]), [["here", null]]);
  for (const refused of [locker, stranger]) {
    await assert.rejects(refused.holders("jobs"), { code: "UNAUTHORIZED" });
    await assert.rejects(refused.follow("jobs").next(), { code: "UNAUTHORIZED" });
  }
});

for (const [name, raft, fault, settings] of [
  ["priority mode with a frozen node", false, (active) => active.pause(), NOTICES_SILENCE],
  ["Raft mode with a killed node", true, (active) => active.stop("SIGKILL")],
]) {
  test(`failover in ${name}`, async (t) => {
    const cluster = new Cluster(raft ? mkdtempSync(join(scratch, "raft-")) : undefined, settings);
    t.after(() => cluster.end());
    await cluster.start();
    const [holder, observer] = [1, 2].map(() => new Client(cluster.addresses, { releaseRetryMs: 30_000 }));
    t.after(() => Promise.all([holder.close(), observer.close()]));

    const take = (value, options) => holder.acquire("gpu", { value, slots: 2, leaseMs: 600_000, onContended() {}, ...options });
    const [first, second] = [await take("a"), await take("b")];
    const seen = [];
    const following = (async () => {
      for await (const holders of observer.follow("gpu")) seen.push(holders.map(({ value, slot }) => value + slot).join());
    })();
    await until("the first state", () => seen.length > 0);
    const waiter = take("c", { slots: 4, resize: true });
    await cluster.nodes[0].waiting("gpu", 1);
    await cluster.settled();

    await fault(cluster.nodes[0]);
    await first.release();
    await until("the latest state", () => seen.at(-1) === "b1,c0");
    assert.match(seen.join(" "), /^a0,b1 (b1 )?b1,c0$/);
    assert.deepEqual([second.held, second.slot, (await waiter).slot], [true, 1, 0]);
    assert.deepEqual(values(await holder.holders("gpu")), ["b", "c"]);
    await observer.close();
    await following;
  });
}
