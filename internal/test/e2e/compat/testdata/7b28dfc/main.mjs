// Uses what release 7b28dfc added to the JavaScript API.
import assert from "node:assert/strict";
import process from "node:process";

const [library, addresses] = process.argv.slice(2);
process.exitCode = 1; // Node.js also exits if a promise never settles

import(library).then(async ({ Client }) => {
  const client = new Client(addresses.split(","));
  const locks = await client.acquireAll(["js", "js/2"], { leaseMs: 60000 });
  assert.deepEqual(locks.map((lock) => lock.key), ["js", "js/2"]);
  await assert.rejects(client.acquireAll(["js/2", "js/3"], { waitMs: 10 }), { code: "NOT_ACQUIRED" });
  await locks.release();
  assert.equal(client.status().held, 0);
  await client.close();
  process.exitCode = 0;
});
