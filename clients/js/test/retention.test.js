// A call that has returned keeps neither its caller's asynchronous context nor its options alive.

import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import net from "node:net";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { Client, tryWithLock } from "../src/index.js";
import { Link, LOSSLESS, SimulatedNode } from "./simulated.js";

setFlagsFromString("--expose-gc");
const gc = runInNewContext("gc");
const storage = new AsyncLocalStorage();

// These tests use real timers, because simulated ones have no asynchronous context.
for (const [name, call] of [
  ["a release", (client, options) => client.withLock("jobs", options, () => {})],
  ["a bound lock", (client, options) => client.withLock("jobs", { ...options, bound: true }, () => {})],
  ["a delayed release", (client, options) => client.withLock("jobs", options, (lock) => lock.release({ afterMs: 600_000 }))],
  ["a minimum hold", (client, options) => tryWithLock(client, "jobs", { ...options, holdAtLeastMs: 600_000 }, () => {})],
]) {
  test(`${name} keeps nothing of its caller`, async (t) => {
    const node = new SimulatedNode(LOSSLESS, 600_000);
    t.mock.method(net, "connect", () => new Link(node));
    const client = new Client();
    t.after(() => client.close());
    await client.ready();
    const references = {};
    await (async () => {
      const request = {};
      const { signal } = new AbortController();
      references.context = new WeakRef(request);
      references.signal = new WeakRef(signal);
      await storage.run(request, call, client, { signal });
    })();
    await nextTurn();
    gc();
    assert.deepEqual(Object.keys(references).filter((what) => references[what].deref()), []);
  });
}
