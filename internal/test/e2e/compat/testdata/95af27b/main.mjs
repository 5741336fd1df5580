// Relies on how release 95af27b reports the maximum hold.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import process from "node:process";
import { setTimeout } from "node:timers/promises";

const [library, addresses] = process.argv.slice(2);
process.exitCode = 1; // Node.js also exits if a promise never settles

import(library).then(async ({ Client }) => {
  const client = new Client(addresses.split(","));
  const work = (lock) => setTimeout(60000, null, { signal: lock.signal }).catch(() => {});
  await assert.rejects(client.withLock(`js/${randomUUID()}`, { autoExtend: true, maxHoldMs: 200 }, work), { code: "LOST", reason: "max-hold" });
  await client.close();
  process.exitCode = 0;
});
