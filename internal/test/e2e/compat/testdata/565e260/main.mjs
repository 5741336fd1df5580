// Uses what release 565e260 added to the JavaScript client.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import process from "node:process";

const [library, addresses] = process.argv.slice(2);
process.exitCode = 1; // Node.js also exits if a promise never settles

import(library).then(async ({ Client, HoldfastError }) => {
  const client = new Client(addresses.split(","), { owner: "service" });
  const key = `js/${randomUUID()}`; // it stays held
  await client.withLock(key, { owner: "request-7" }, (lock) => lock.release({ afterMs: 600000 }));
  assert.equal((await client.holders(key))[0].owner, "request-7");
  await assert.rejects(client.acquire(key, { waitMs: 0 }), { code: "NOT_ACQUIRED", message: /request-7/ });

  const error = new HoldfastError("LOST", "for a test", { key, reason: "expired" });
  assert.deepEqual([error.code, error.key, error.reason], ["LOST", key, "expired"]);

  await client.close();
  process.exitCode = 0;
});
