// Takes and releases uncontended locks: node locks.mjs ADDRESS CALLERS SECONDS
//
// It prints the locks taken, the seconds and the CPU seconds.

import { Client } from "../../../clients/js/src/index.js";

const [address, callers, seconds] = process.argv.slice(2);
const client = new Client(address);

/**
 * @param {number} duration in seconds
 * @returns {Promise<number>} the locks taken
 */
async function run(duration) {
  const end = performance.now() + duration * 1000;
  let locks = 0;
  /** @param {string} key */
  async function work(key) {
    do {
      const lock = await client.acquire(key, { leaseMs: 30000 });
      await lock.release();
      locks++;
    } while (performance.now() < end);
  }
  await Promise.all(Array.from({ length: Number(callers) }, (_, i) => work(`bench/${i}`)));
  return locks;
}

async function main() {
  await run(Number(seconds) / 2); // connects and warms up
  const began = performance.now();
  const before = process.cpuUsage();
  const locks = await run(Number(seconds));
  const cpu = process.cpuUsage(before);
  console.log(locks, (performance.now() - began) / 1000, (cpu.user + cpu.system) / 1e6);
  await client.close();
}

main();
