// The owner label of a single acquire.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Client, tryWithLock } from "../src/index.js";
import { Node } from "./nodes.js";
import { simulated } from "./simulated.js";

const owner = "request-é";

test("every call passes it on, and an error names it", async (t) => {
  const node = await new Node().start();
  t.after(() => node.stop("SIGKILL"));
  const client = new Client(node.address, { owner: "the client" });
  try {
    const ownerOf = async ({ key }) => (await node.lock(key)).holders[0].owner;
    for (const { shown, ...options } of [
      { owner }, { owner, value: "v" }, { owner, slots: 3, weight: 2 }, { owner, slots: 3, weight: 2, value: "v" },
      { owner: "x".repeat(255) }, { owner: "" }, {}, { owner: null }, { owner: 0, shown: "0" }, { owner: 7n, shown: "7" },
      { owner: "\0a\tb\x1f\x7f\x80", shown: "_a_b__\x80" }, { owner: "\udc00😀\ud800", shown: "_😀_" },
      { owner: "x".repeat(256), shown: "x".repeat(255) }, { owner: "é".repeat(128), shown: "é".repeat(127) },
      { owner: "😀".repeat(64), shown: "😀".repeat(63) }, { owner: "\ud800".repeat(256), shown: "_".repeat(255) },
    ]) {
      const seen = [await client.lead("a", options, ownerOf), await client.withLock("a", options, ownerOf)];
      seen.push((await tryWithLock(client, "a", options, ownerOf)).get());
      for (const lock of [await client.acquire("a", options), await client.tryAcquire("b", options), ...await client.acquireAll(["c", "d"], options)]) {
        seen.push(await ownerOf(lock));
        await lock.release();
      }
      assert.deepEqual(seen, Array(7).fill(shown || options.owner || "the client"));
    }
    await client.acquire("a", { owner });
    await assert.rejects(client.acquire("a", { waitMs: 0 }), /holder: "request-é"/);
  } finally {
    await client.close();
  }
});

simulated("a bad label", {}, async (client) => {
  for (const bad of [{}, true]) {
    await assert.rejects(client.acquire("jobs", { owner: bad }), { code: "INVALID_ARGUMENT", message: /^owner: / });
  }
  for (const bad of ["é".repeat(128), "a\nb", 7, null]) {
    assert.throws(() => new Client(undefined, { owner: bad }), { code: "INVALID_ARGUMENT", message: /^owner: / });
  }
});

simulated("a repeat has it too", {}, async (client, node) => {
  node.intercept("A", (request) => request.link.destroy());
  await client.acquire("jobs", { owner });
  const label = `\0\x0a${owner}`;
  const requests = node.requests("A");
  assert.deepEqual(requests.map(({ fields }) => fields.toString("utf8", 43)), [label, label]);
  assert.ok(requests[1].fields.readBigUInt64BE(26) > 1n); // its attempt
});
