// Several slots in one grant, against simulated nodes in virtual time.

import assert from "node:assert/strict";
import { test } from "node:test";
import { WEIGHT } from "../src/wire.js";
import { pack, simulate, sleep } from "./simulated.js";

const WITHOUT_WEIGHTS = { features: 7 };
const WITH_WEIGHTS = { features: 15 };

test("an old node gets only weight 1", () => simulate(WITHOUT_WEIGHTS, async (client, node) => {
  await assert.rejects(client.acquire("jobs", { slots: 2, weight: 2 }), { code: "UPGRADE_NEEDED", message: /node n1 is too old to accept a weight/ });
  await client.acquire("jobs", { slots: 2, weight: 1 });
  assert.deepEqual(node.requests("A").map(({ flags }) => flags), [0]);
}));

// It may go to an older node after a failover.
test("a request that only finds a ticket has no weight", () => simulate(WITH_WEIGHTS, async (client, node) => {
  await client.acquire("jobs", { slots: 2, weight: 2, bound: true });
  for (const link of node.links) link.destroy();
  await sleep(3000);
  node.intercept("A");
  await assert.rejects(client.acquire("jobs", { slots: 2, weight: 2, waitMs: 100 }), { code: "NOT_ACQUIRED" });
  await sleep(3000);
  // A try, its reattachment, another try and its withdrawal.
  assert.deepEqual(node.requests("A").map(({ flags }) => flags & WEIGHT), [WEIGHT, 0, WEIGHT, 0]);
}));

test("an epoch of 0 needs no confirmation", () => simulate(WITH_WEIGHTS, async (client, node) => {
  node.intercept("A", (request) => request.reply("A", pack([8, 1], [4, 30_000], [2, 2], [8, 0], [2, 2], [2, 5])));
  const lock = await client.acquire("jobs", { slots: 6, weight: 2, bound: true });
  await sleep(3000);
  assert.deepEqual([lock.slotNumbers, node.requests("A").length], [[2, 5], 1]);
}));
