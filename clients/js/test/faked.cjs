// What must work while a framework fakes the timers and the clocks. Tests copy this file into a project.

const assert = require("node:assert/strict");

/**
 * Loads the client, creates one, and uses it. `fake` is called before the step that `when` names, and returns what restores
 * the timers.
 *
 * @param {"load" | "create" | "use"} when
 * @param {() => () => void} fake
 * @param {() => any} load
 */
exports.useWithFakeTimers = async (when, fake, load) => {
  const key = `faked/${Math.random()}`;
  let restore;
  if (when === "load") restore = fake();
  const { Client } = await load();
  if (when === "create") restore = fake();
  const client = new Client(process.env.ADDRESS);
  try {
    await client.ready();
    if (when === "use") restore = fake();
    await client.withLock(key, { ticket: Buffer.alloc(16, 1) }, () => {});
    await loseLock(client, key);
    restore();
    await Promise.all([client.withLock(key, () => {}), client.withLock(key, () => {})]);
    restore = fake();
  } finally {
    await client.close().finally(restore);
  }
};

/** Stops the clocks, and drops every callback. Returns what restores them. */
exports.stopGlobals = () => {
  const timers = require("node:timers");
  const restores = [
    ...[globalThis, timers].flatMap((owner) => ["setTimeout", "setInterval", "setImmediate"].map((name) => [owner, name])),
    [globalThis, "queueMicrotask"], [performance, "now"], [Date, "now"], [process, "hrtime"],
  ].map(([owner, name]) => {
    const value = owner[name];
    Object.defineProperty(owner, name, { value: () => 0, configurable: true, writable: true });
    return () => (owner[name] = value);
  });
  return () => restores.forEach((restore) => restore());
};

/** The lease ends while the event loop is blocked, so only the client's own clock can tell. */
async function loseLock(client, key) {
  let onLost;
  const told = Promise.all([new Promise((resolve) => (onLost = resolve)), new Promise((resolve) => client.once("lost", resolve))]);
  const lock = await client.acquire(key, { onLost });
  await lock.extend(50).catch(() => {}); // on a slow machine it has expired already
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 60);
  assert.equal(lock.held, false, "an expired lock counts as held");
  for (const { reason } of await told) assert.equal(reason, "expired");
  await assert.rejects(lock.release(), { code: "LOST" }); // on a slow machine, an automatic extension has followed the short one
}
