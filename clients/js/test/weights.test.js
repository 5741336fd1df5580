// Several slots in one grant, against real nodes.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { after, before, test } from "node:test";
import { Client } from "../src/index.js";
import { Cluster, Node, until } from "./nodes.js";

const node = new Node();
let client;

before(async () => {
  await node.start();
  client = new Client(node.address);
});
after(async () => {
  await client.close();
  await node.stop("SIGKILL");
});

const take = (key, weight, options) => client.acquire(key, { slots: 6, weight, leaseMs: 600_000, ...options });
const numbersOf = (grants) => grants.map(({ slotNumbers }) => slotNumbers);

test("mixed weights get the lowest free numbers", async () => {
  const locks = [await take("mixed", 1), await take("mixed", 2, { value: "v" }), await take("mixed", 2)];
  assert.deepEqual(numbersOf(locks), [[0], [1, 2], [3, 4]]);
  const waiter = take("mixed", 2);
  await node.waiting("mixed", 1);
  await locks[0].release();
  const heavy = await waiter;
  assert.deepEqual([heavy.slot, heavy.slotNumbers], [0, [0, 5]]);
  const holders = await client.holders("mixed");
  assert.deepEqual(holders.map(({ weight, slot, slotNumbers }) => [weight, slot, slotNumbers]), [[2, 1, [1, 2]], [2, 3, [3, 4]], [2, 0, [0, 5]]]);
  assert.deepEqual([holders.total, holders.slotsUsed], [3, 6]);
  assert.ok(numbersOf([heavy, ...holders]).every(Object.isFrozen));
});

test("a lock without numbers", async () => {
  const lock = await client.acquire("plain");
  assert.deepEqual([lock.slotNumbers, (await client.holders("plain")).slotsUsed], [[], 1]);
});

test("a repeated ticket keeps its numbers", async () => {
  const ticket = randomBytes(16);
  const { token } = await take("ticket", 3, { ticket });
  for (const weight of [3, 2, 1]) {
    const again = await take("ticket", weight, { ticket });
    assert.deepEqual([again.token, again.slotNumbers], [token, [0, 1, 2]]);
  }
});

test("the highest weight", async () => {
  assert.deepEqual((await take("highest", 256, { slots: 256 })).slotNumbers, [...Array(256).keys()]);
});

test("several keys and a leader", async () => {
  await take("a", 1);
  assert.deepEqual(numbersOf([...(await client.acquireAll(["a", "b"], { slots: 6, weight: 2 }))]), [[1, 2], [0, 1]]);
  assert.deepEqual(await client.lead("a", { slots: 6, weight: 3 }, ({ slotNumbers }) => slotNumbers), [3, 4, 5]);
});

test("bad weights", async () => {
  for (const [options, reason] of [
    [{ slots: 2, weight: 0 }, "1 to 256"], [{ slots: 300, weight: 257 }, "1 to 256"], [{ slots: 2, weight: 3 }, "more than slots"],
    [{ slots: 2, weight: 1.5 }, "must be a whole number"], [{ slots: 2, weight: "2" }, "a number"], [{ shared: true, weight: 2 }, "shared"],
  ]) {
    await assert.rejects(client.acquire("bad", options), { code: "INVALID_ARGUMENT", message: new RegExp(`^weight: .*${reason}`) });
  }
});

test("behind a forwarding standby, a bound lock keeps its numbers through a failover", async (t) => {
  const authToken = randomBytes(16).toString("hex");
  const cluster = new Cluster(undefined, { HOLDFAST_NATIVE_STANDBY: "forward", HOLDFAST_AUTH_TOKEN: authToken });
  t.after(() => cluster.end());
  await cluster.start();
  const forwarded = new Client(cluster.addresses[2], { authToken, follow: "configured", patience: true });
  t.after(() => forwarded.close());
  let contended = false;
  const options = { slots: 4, weight: 3, leaseMs: 600_000, bound: true, onContended: () => (contended = true) };
  const bound = await forwarded.acquire("gpu", options);
  await cluster.settled();

  await cluster.nodes[0].stop("SIGKILL");
  await cluster.settled({ active: 1, nodes: 2 });
  const waiter = forwarded.acquire("gpu", { slots: 4, weight: 2 });
  await until("the notice that only a reattached lock gets", () => contended);
  assert.deepEqual((await forwarded.holders("gpu")).map(({ token, slotNumbers }) => [token, slotNumbers]), [[bound.token, [0, 1, 2]]]);
  assert.deepEqual([bound.held, bound.slotNumbers], [true, [0, 1, 2]]);
  await bound.release();
  assert.deepEqual((await waiter).slotNumbers, [0, 1]);
});
