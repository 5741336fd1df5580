// Takes locks at random and prints "KEY TOKEN SECONDS SHARED SLOTS SLOT" whenever it finds one held.
// Usage: holder.mjs SEED USES ADDRESS...
// holder.py explains USES.

import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, HoldfastError } from "../../../../../clients/js/src/index.js";

const uses = process.argv[3].split(" ");
const keys = ["a", "b", "c"];
const leases = [1500, 3000, 8000];
const pause = 0.15; // a longer gap between two looks is a pause, which a bound lock does not notice

let state = (Number(process.argv[2]) % 2147483646) + 1;
const random = () => (state = (state * 48271) % 2147483647) / 2147483647;
const pick = (from) => from[Math.floor(random() * from.length)];
const seconds = () => Number(process.hrtime.bigint()) / 1e9;
const expected = (error) => {
  if (!(error instanceof HoldfastError)) throw error;
  return sleep(50);
};

const report = (lock, now, { shared = false, slots = 1 } = {}) =>
  console.log(lock.key, String(lock.token), now.toFixed(6), String(shared), String(slots), String(lock.slot ?? -1));

async function witness(lock, options, work) {
  const end = seconds() + work;
  for (let last = seconds(), paused = false; last < end; await sleep(20)) {
    const now = seconds();
    paused = paused || (options.bound && now - last > pause);
    last = now;
    if (!lock.held) return;
    if (!paused) report(lock, now, options);
  }
}

async function extend(lock) {
  for (let n = pick([0, 1, 2]); n > 0; n--) await lock.extend(pick(leases));
}

async function work(client, bound) {
  for (;;) {
    const key = pick(keys);
    const options = { leaseMs: pick(leases), autoExtend: random() < 0.5, bound };
    if (random() < 0.3) options.ticket = randomBytes(16);
    if (key === "c" && uses.includes("semaphores")) options.slots = 2;
    else if (uses.includes("shared")) options.shared = random() < 0.5;
    let lock;
    for (let tries = 0; tries < 3 && !lock; tries++) {
      lock = await client.acquire(key, { ...options, waitMs: pick([50, 3000]) }).catch(expected);
    }
    if (!lock) continue;
    await Promise.all([witness(lock, options, pick([0.1, 0.5, 4]) * random()), extend(lock).catch(expected)]);
    await lock.release().catch(expected);
  }
}

async function probe(client, key) {
  for (;;) {
    const lock = await client.acquire(key, { leaseMs: 1500, waitMs: 3000 }).catch(expected);
    if (!lock) continue;
    const now = seconds();
    if (lock.held) report(lock, now);
    await lock.release().catch(expected);
    await sleep(500);
  }
}

const client = new Client(process.argv.slice(4), {
  follow: uses.includes("follow") ? "any" : "configured",
  reconnectMs: 300,
  authToken: process.env.HOLDFAST_AUTH_TOKEN || undefined,
});
work(client, false);
work(client, uses.includes("bound"));
if (uses.includes("probe")) probe(client, `probe-${process.argv[2]}`);
