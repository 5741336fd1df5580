// Uses what release 0839d18 added to the JavaScript client.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { createRequire } from "node:module";
import process from "node:process";

const [library, addresses] = process.argv.slice(2);
process.exitCode = 1; // Node.js also exits if a promise never settles

import(library).then(async ({ Client, tryWithLock }) => {
  const client = new Client(addresses.split(","));
  const key = `js/${randomUUID()}`; // it stays held
  const done = await tryWithLock(client, key, { holdAtLeastMs: 600000, owner: "request\n7" }, () => 42);
  assert.deepEqual([done.outcome, done.error, done.get()], ["done", null, 42]);
  assert.equal((await client.holders(key))[0].owner, "request_7");

  const otherCopy = createRequire(library)("holdfast");
  const busy = await otherCopy.tryWithLock(client, key, () => assert.fail("the key was released at once"));
  assert.equal(busy.outcome, "busy");
  assert.ok(busy.error instanceof otherCopy.HoldfastError);
  assert.throws(() => busy.get(), { code: "NOT_ACQUIRED" });

  await client.close();
  process.exitCode = 0;
});
