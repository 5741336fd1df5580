// Takes locks at random and prints "KEY TOKEN SECONDS" whenever it finds one held.
// Usage: holder.mjs SEED ADDRESS...

import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, HoldfastError } from "../../../../clients/js/src/index.js";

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

async function witness(lock, bound, work) {
  const end = seconds() + work;
  for (let last = seconds(), paused = false; last < end; await sleep(20)) {
    const now = seconds();
    paused = paused || (bound && now - last > pause);
    last = now;
    if (!lock.held) return;
    if (!paused) console.log(lock.key, String(lock.token), now.toFixed(6));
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
    let lock;
    for (let tries = 0; tries < 3 && !lock; tries++) {
      lock = await client.acquire(key, { ...options, waitMs: pick([50, 3000]) }).catch(expected);
    }
    if (!lock) continue;
    await Promise.all([witness(lock, bound, pick([0.1, 0.5, 4]) * random()), extend(lock).catch(expected)]);
    await lock.release().catch(expected);
  }
}

const client = new Client(process.argv.slice(3), { follow: "configured", reconnectMs: 300 });
work(client, false);
work(client, true);
