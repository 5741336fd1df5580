// acquireAll needs few round trips, and still keeps the order of the keys.

import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import { TRY } from "../src/wire.js";
import { assertAbout, simulated, sleep } from "./simulated.js";

const KEYS = Array.from({ length: 300 }, (_, i) => `key/${String(i).padStart(3, "0")}`);
const EIGHT = KEYS.slice(0, 8);
const ROUND_TRIP_MS = 100;

/** The locks of a node that responds after ROUND_TRIP_MS. */
class Table {
  held = new Set();
  waiting = [];
  /** By key: what happens to its requests instead. */
  scripted = {};

  /**
   * @param {import("./simulated.js").SimulatedNode} node
   * @param {string} [taken] by another client
   */
  constructor(node, taken) {
    this.node = node;
    this.taken = taken;
    node.hook = (request) => !!setTimeout(() => this.#execute(request), ROUND_TRIP_MS);
  }

  /** @param {any} request */
  #execute(request) {
    const { op, key, flags } = request;
    if (this.scripted[key]) return this.scripted[key](request);
    if (op === "A" && (key === this.taken || this.held.has(key))) return flags & TRY ? request.reply("T") : this.waiting.push(request);
    if (op === "A") {
      this.held.add(key);
      this.node.token++;
    }
    if (op === "R") this.held.delete(key);
    if (op === "C") this.waiting.pop()?.reply("C");
    return this.node.answer(request);
  }

  /** Passes the key that was taken to its waiter. */
  free() {
    this.taken = undefined;
    this.#execute(this.waiting.pop());
  }
}

for (const [count, waitMs, trips] of [[1, Infinity, 1], [64, Infinity, 2], [64, 60_000, 2], [300, Infinity, 4], [5, 0, 5]]) {
  simulated(`${count} free keys with a wait of ${waitMs} take ${trips} round trips`, {}, async (client, node) => {
    const table = new Table(node);
    const keys = KEYS.slice(0, count);
    const began = performance.now(); // virtual time
    const locks = await client.acquireAll(keys, { waitMs });
    assert.equal(Math.round((performance.now() - began) / ROUND_TRIP_MS), trips);
    assert.deepEqual([locks.map(({ key }) => key), table.held], [keys, new Set(keys)]);
  });
}

for (const [taken, key] of EIGHT.entries()) {
  simulated(`only earlier keys are held during the wait for ${key}`, {}, async (client, node) => {
    const table = new Table(node, key);
    const acquiring = client.acquireAll(EIGHT);
    await sleep(2000);
    assert.deepEqual(table.held, new Set(KEYS.slice(0, taken)));
    table.free();
    await acquiring;
    assert.deepEqual(table.held, new Set(EIGHT));
  });
}

for (const delayMs of [50, 150, 200, 250, 350]) {
  simulated(`a call that is aborted after ${delayMs} ms holds nothing`, {}, async (client, node) => {
    const table = new Table(node, KEYS[4]);
    const stop = new AbortController();
    setTimeout(() => {
      assert.equal(getEventListeners(stop.signal, "abort").length, 1);
      stop.abort();
    }, delayMs);
    await assert.rejects(client.acquireAll(EIGHT, { signal: stop.signal }), { name: "AbortError" });
    assert.deepEqual([table.held.size, table.waiting], [0, []]);
  });
}

simulated("a refused key fails the call", {}, async (client, node) => {
  const table = new Table(node);
  table.scripted[KEYS[3]] = (request) => request.refuse(7);
  await assert.rejects(client.acquireAll(EIGHT), { code: "MISMATCH" });
  assert.equal(table.held.size, 0);
});

simulated("the wait ends while later keys are unanswered", {}, async (client, node) => {
  const table = new Table(node);
  table.scripted[KEYS[3]] = (request) => setTimeout(() => request.reply("T"), 1500);
  const began = performance.now();
  await assert.rejects(client.acquireAll(EIGHT, { waitMs: 500 }), ({ code, cause }) => code === "NOT_ACQUIRED" && cause.code === "NO_ACTIVE");
  assertAbout(performance.now() - began, 1700); // when the last try has its response
  assert.equal(table.held.size, 0);
});
