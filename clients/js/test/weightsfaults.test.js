// Several slots in one grant, against simulated nodes in virtual time.

import assert from "node:assert/strict";
import { test } from "node:test";
import { pack, simulate, sleep } from "./simulated.js";

test("an epoch of 0 needs no confirmation", () => simulate({}, async (client, node) => {
  node.intercept("A", (request) => request.reply("A", pack([8, 1], [4, 30_000], [2, 2], [8, 0], [2, 2], [2, 5])));
  const lock = await client.acquire("jobs", { slots: 6, weight: 2, bound: true });
  await sleep(3000);
  assert.deepEqual([lock.slotNumbers, node.requests("A").length], [[2, 5], 1]);
}));
