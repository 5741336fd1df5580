// Uses the JavaScript API of release 95ec05d.
import assert from "node:assert/strict";
import process from "node:process";

const [library, addresses] = process.argv.slice(2);
process.exitCode = 1; // Node.js also exits if a promise never settles

import(library).then(async ({ Client, HoldfastError, Lock }) => {
  const client = new Client(addresses.split(","), { owner: "compat" });
  await client.ready();

  let onContended;
  const contended = new Promise((resolve) => (onContended = (_, waiters) => resolve(waiters)));
  const first = await client.acquire("js", { leaseMs: 60000, onContended });
  assert.ok(first instanceof Lock && first.held && first.key === "js");
  assert.equal(client.status().held, 1);
  assert.equal(await client.tryAcquire("js"), null);
  await first.extend(3600000);
  assert.ok(first.remainingMs > 60000);
  await first.extend(60000);
  assert.ok(first.remainingMs <= 60000);

  const next = client.withLock("js", { waitMs: 60000 }, (lock) => lock.token);
  assert.equal(await contended, 1);
  await assert.rejects(client.acquire("js", { waitMs: 10 }), (e) => e instanceof HoldfastError && e.code === "NOT_ACQUIRED");
  await first.release();
  assert.ok(first.signal.aborted && !first.held);
  assert.ok((await next) > first.token);

  for (const mode of [{ shared: true }, { slots: 2 }]) {
    const locks = [await client.tryAcquire("js", mode), await client.tryAcquire("js", mode)];
    await assert.rejects(client.tryAcquire("js", { slots: 3 }), { code: "MISMATCH" });
    await Promise.all(locks.map((lock) => lock.release()));
  }

  for (const option of [{ bound: true }, { autoExtend: true }, { ticket: new Uint8Array(16).fill(1), leaseMs: 30000 }]) {
    const lock = await client.tryAcquire("js", option);
    await lock.extend(60000);
    assert.ok(lock.held);
    await lock.release();
  }

  assert.ok((await client.lead("js", (lock) => lock.token)) > first.token);
  await client.close();
  await assert.rejects(client.acquire("js"), { code: "CLOSED" });
  process.exitCode = 0;
});
