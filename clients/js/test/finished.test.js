// What is left when a call has ended: no key, no code that runs later, no argument in memory.

import assert from "node:assert/strict";
import { test } from "node:test";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { simulate, sleep } from "./simulated.js";

/** Has the node pass the acquire of "z" to `onLast`, and respond to releases after `releaseMs`. Returns the released keys. */
function script(node, onLast, releaseMs) {
  const released = [];
  node.hook = (request) => {
    const { op, key } = request;
    if (op === "A" && key === "z") onLast(request);
    else if (op !== "R" || key === "holdfast-ready") return false;
    else setTimeout(() => released.push(key) && node.answer(request), releaseMs);
    return true;
  };
  return released;
}

test("a failed acquireAll has released its keys", () => simulate({}, async (client, node) => {
  const released = script(node, (request) => request.reply("T"), 300);
  await assert.rejects(client.acquireAll(["a", "b", "z"], { waitMs: 100 }), { code: "NOT_ACQUIRED" });
  assert.deepEqual(released.sort(), ["a", "b"]);
}));

test("an aborted acquireAll has released a grant that crossed the abort", () => simulate({}, async (client, node) => {
  const stop = new AbortController();
  const released = script(node, async (request) => {
    stop.abort();
    await sleep(100);
    node.token++;
    node.answer(request);
  }, 300);
  await assert.rejects(client.acquireAll(["a", "z"], { signal: stop.signal }), { name: "AbortError" });
  assert.deepEqual(released.sort(), ["a", "z"]);
}));

test("a failed acquireAll waits no longer than releaseRetryMs for a silent node", () => simulate({}, async (client, node) => {
  script(node, (request) => request.reply("T"), 500_000);
  const began = performance.now();
  await assert.rejects(client.acquireAll(["a", "z"], { waitMs: 0 }), { code: "NOT_ACQUIRED" });
  assert.ok(performance.now() - began < 5100);
}));

for (const [when, onLast] of [["waiting", () => {}], ["releasing", (request) => request.reply("T")]]) {
  test(`an acquireAll aborted while ${when} waits 1 s for a slow node, then releases in the background`, () => simulate({}, async (client, node) => {
    const released = script(node, onLast, 2000);
    const stop = new AbortController();
    const failed = assert.rejects(client.acquireAll(["a", "z"], { signal: stop.signal, waitMs: 10_000 }));
    await sleep(100);
    stop.abort();
    const began = performance.now();
    await failed;
    assert.ok(performance.now() - began < 1100);
    assert.deepEqual(released, []);
    await sleep(2000);
    assert.ok(released.includes("a"));
  }));
}

test("a failed acquireAll does not wait without a connection", () => simulate({}, async (client, node) => {
  const stop = new AbortController();
  script(node, async () => {
    node.hook = () => true;
    for (const link of node.links) link.destroy();
    await sleep(50);
    stop.abort();
  }, 0);
  const began = performance.now();
  await assert.rejects(client.acquireAll(["a", "z"], { signal: stop.signal }), { name: "AbortError" });
  assert.ok(performance.now() - began < 100);
}));

test("only a generator function is refused as work, before the acquire", () => simulate({}, async (client, node) => {
  function* rows() {
    yield 1;
  }
  async function* pages() {
    yield 1;
  }
  const acquired = [];
  node.hook = ({ op, key }) => void (op === "A" && acquired.push(key));
  for (const call of ["withLock", "lead"]) {
    for (const work of [rows, pages, rows.bind(null)]) {
      await assert.rejects(client[call]("refused", work), { name: "TypeError", code: "INVALID_ARGUMENT", message: /generator/ });
    }
    assert.deepEqual([...(await client[call]("k", () => rows()))], [1]);
    assert.deepEqual([...(await client[call]("k", async () => rows()))], [1]);
    assert.equal((await (await client[call]("k", () => pages())).next()).value, 1);
  }
  assert.deepEqual(new Set(acquired), new Set(["k"]));
}));

test("a finished call keeps no argument and no result", () => simulate({}, async (client, node) => {
  const references = [];
  const watch = (value) => references.push(new WeakRef(value)) && value;
  const options = () => watch({ signal: watch(new AbortController().signal), onLost: watch(() => {}), autoExtend: true });
  await (async () => {
    await client.withLock("k", { ...options(), onContended: watch(() => {}), bound: true }, watch(() => watch({})));
    await client.lead("k", options(), watch(() => Promise.reject(watch(new Error())))).catch(() => {});
    await (await client.acquireAll(watch(["a", "b"]), options())).release();
    node.intercept("A");
    await assert.rejects(client.acquire("k", { ...options(), waitMs: 10 }));
  })();
  await sleep(2000); // the unanswered acquire is withdrawn in the background
  setFlagsFromString("--expose-gc");
  runInNewContext("gc")();
  assert.deepEqual(references.map((reference) => reference.deref()).filter(Boolean), []);
}));
