// The owner label of a single acquire.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Client } from "../src/index.js";
import { Node } from "./nodes.js";
import { simulated } from "./simulated.js";

const owner = "request-é";

test("every call passes it on, and an error names it", async (t) => {
  const node = await new Node().start();
  t.after(() => node.stop("SIGKILL"));
  const client = new Client(node.address, { owner: "the client" });
  try {
    const ownerOf = async ({ key }) => (await node.lock(key)).holders[0].owner;
    for (const options of [
      { owner }, { owner, value: "v" }, { owner, slots: 3, weight: 2 }, { owner, slots: 3, weight: 2, value: "v" },
      { owner: "x".repeat(255) }, { owner: "" }, {},
    ]) {
      const seen = [await client.lead("a", options, ownerOf), await client.withLock("a", options, ownerOf)];
      for (const lock of [await client.acquire("a", options), await client.tryAcquire("b", options), ...await client.acquireAll(["c", "d"], options)]) {
        seen.push(await ownerOf(lock));
        await lock.release();
      }
      assert.deepEqual(seen, Array(6).fill(options.owner || "the client"));
    }
    await client.acquire("a", { owner });
    await assert.rejects(client.acquire("a", { waitMs: 0 }), /holder: "request-é"/);
  } finally {
    await client.close();
  }
});

simulated("a bad label", {}, async (client) => {
  for (const bad of ["é".repeat(128), "a\nb", 7]) {
    await assert.rejects(client.acquire("jobs", { owner: bad }), { code: "INVALID_ARGUMENT", message: /^owner: / });
  }
});

for (const [features, label] of [[31, `\0\x0a${owner}`], [15, ""]]) {
  simulated(`a repeat has it too, unless the node is older: features ${features}`, { features }, async (client, node) => {
    node.intercept("A", (request) => request.link.destroy());
    await client.acquire("jobs", { owner });
    const requests = node.requests("A");
    assert.deepEqual(requests.map(({ fields }) => fields.toString("utf8", 43)), [label, label]);
    assert.ok(requests[1].fields.readBigUInt64BE(26) > 1n); // its attempt
  });
}
