// Uses what release 25717c1 added to the JavaScript client.
import assert from "node:assert/strict";
import process from "node:process";

const [library, addresses] = process.argv.slice(2);
process.exitCode = 1; // Node.js also exits if a promise never settles

import(library).then(async ({ Client }) => {
  const client = new Client(addresses.split(","));
  const lock = await client.acquire("js/weights", { slots: 4, weight: 3 });
  assert.deepEqual(lock.slotNumbers, [0, 1, 2]);

  const holders = await client.holders("js/weights");
  assert.equal(holders.slotsUsed, 3);
  assert.equal(holders[0].weight, 3);
  assert.deepEqual(holders[0].slotNumbers, [0, 1, 2]);

  await lock.release();
  await client.close();
  process.exitCode = 0;
});
