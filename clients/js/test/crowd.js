// Those who must not notice what happens to a cluster.

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

import { random } from "./random.js";

export const WAITERS = 20;

/** Holders of each kind, and a line of waiters. */
export class Crowd {
  #client;
  #holders = [];
  #contended;
  #first;
  #line = [];
  #order = [];

  constructor(client) {
    this.#client = client;
  }

  /** @param {import("./nodes.js").Node} active */
  async gather(active) {
    const leaseMs = 600_000;
    let heard;
    this.#contended = new Promise((resolve) => (heard = resolve));
    const kinds = {
      plain: { leaseMs }, shared: { leaseMs, shared: true }, extended: { leaseMs: 12_000, autoExtend: true },
      bound: { leaseMs, bound: true }, contended: { leaseMs, onContended: heard },
    };
    for (const [key, options] of Object.entries(kinds)) this.#holders.push(await this.#client.acquire(key, options));
    this.#first = await this.#client.acquire("line", { leaseMs });
    for (let i = 0; i < WAITERS; i++) {
      const waiting = this.#client.withLock("line", () => this.#order.push(i));
      waiting.catch(() => {}); // check tells of it
      this.#line.push(waiting);
      await active.waiting("line", i + 1);
    }
  }

  /** Has everybody go on with what they were at. */
  async check() {
    assert.deepEqual(this.#holders.filter(({ held }) => !held).map(({ signal }) => signal.reason), []);
    const other = this.#client.acquire("contended");
    await this.#contended;
    for (const lock of this.#holders) {
      await lock.extend(60_000);
      await lock.release();
    }
    await (await other).release();
    assert.deepEqual(this.#order, []);
    await this.#first.release();
    await Promise.all(this.#line);
    assert.deepEqual(this.#order, Array.from({ length: WAITERS }, (_, i) => i));
  }
}

/** Callers who take turns at a few keys, hold them, extend them and give them back, until they are told to stop. */
export class Load {
  turns = 0;

  #client;
  #tokens; // the last of each key
  #held = new Set();
  #stopping = false;
  #all;

  constructor(client, callers) {
    this.#client = client;
    this.#tokens = Array.from({ length: callers / 5 }, () => 0);
    this.#all = Promise.all(Array.from({ length: callers }, () => this.#work()));
    this.#all.catch(() => {}); // more and finish tell of it
  }

  async #work() {
    while (!this.#stopping) {
      const i = Math.floor(random() * this.#tokens.length);
      await this.#client.withLock(`turn ${i}`, { leaseMs: 60_000 }, async (lock) => {
        assert.ok(!this.#held.has(i), `two hold ${lock.key}`);
        assert.ok(lock.token > this.#tokens[i], `${lock.key}: token ${lock.token} after ${this.#tokens[i]}`);
        this.#held.add(i);
        this.#tokens[i] = lock.token;
        await sleep(200 * random());
        if (random() < 0.3) await lock.extend(60_000);
        this.#held.delete(i);
      });
      this.turns++;
    }
  }

  /** Resolves when so many turns were taken from now on. */
  async more(turns = 100) {
    const enough = this.turns + turns;
    while (this.turns < enough) await Promise.race([this.#all, sleep(10)]);
  }

  async finish() {
    this.#stopping = true;
    await this.#all;
  }
}
