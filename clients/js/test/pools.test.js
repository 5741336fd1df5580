// Pools, against a real node. The conformance suite covers retries and old nodes.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { Client, tryWithLock } from "../src/index.js";
import { Node } from "./nodes.js";

const node = new Node();
/** @type {Client} */
let client;

before(async () => {
  await node.start();
  client = new Client(node.address);
});
after(async () => {
  await client.close();
  await node.stop("SIGKILL");
});

/**
 * @param {string} key
 * @returns {Promise<void>}
 */
async function addPool(key) {
  const body = JSON.stringify({ key, resources: ["a1", "bé"] });
  const response = await fetch(`http://${node.http}/v1/pool/add`, { method: "POST", headers: { "content-type": "application/json" }, body });
  assert.equal(response.status, 200, await response.text());
}

test("one client holds several resources", async () => {
  await addPool("several");
  const locks = [await client.acquire("several", { resource: "bé*", owner: "jöb" }), await client.acquire("several", { resource: "*" })];
  assert.deepEqual(locks.map(({ resource, slot, held }) => [resource, slot, held]), [["bé", null, true], ["a1", null, true]]);
  assert.deepEqual((await client.holders("several")).map(({ resource }) => resource), ["bé", "a1"]);
  assert.equal((await client.acquire("plain")).resource, null);
});

test("a disabled resource is granted after enable", async () => {
  await addPool("disabled");
  await client.disable("disabled", "a1", "new battery");
  await assert.rejects(client.acquire("disabled", { resource: "a*", waitMs: 0 }), /resource "a1" is disabled: new battery/);
  await client.enable("disabled", "a1");
  const result = await tryWithLock(client, "disabled", { resource: "a1", holdAtLeastMs: 1000 }, ({ resource }) => resource);
  assert.equal(result.get(), "a1");
});

test("refusals of the node", async () => {
  await addPool("refusals");
  await assert.rejects(client.acquire("refusals"), { code: "MISMATCH", message: /pool/ });
  await assert.rejects(client.disable("refusals", "c1", "why"), { code: "SERVER", serverCode: 4 });
});

test("bad arguments", async () => {
  const work = () => {};
  for (const [message, call] of [
    [/resource: 0 bytes/, () => client.acquire("k", { resource: "" })],
    [/must be a string/, () => client.acquire("k", { resource: null })],
    [/cannot contain/, () => client.acquire("k", { resource: "*1" })],
    [/not together with slots/, () => client.acquire("k", { resource: "*", slots: 2 })],
    [/not together with slots/, () => client.acquire("k", { resource: "*", shared: true })],
    [/not together with slots/, () => client.acquire("k", { resource: "*", resize: true })],
    [/not together with slots/, () => client.acquire("k", { resource: "*", onContended: work })],
    [/only for a single key/, () => client.acquireAll(["k"], { resource: "*" })],
    [/not for lead/, () => client.lead("k", { resource: "*" }, work)],
    [/not together with a wildcard/, () => tryWithLock(client, "k", { resource: "a*", holdAtLeastMs: 1 }, work)],
    [/reason: 0 bytes/, () => client.disable("k", "a1", "")],
    [/cannot contain/, () => client.enable("k", "a*")],
  ]) {
    await assert.rejects(call, { code: "INVALID_ARGUMENT", message });
  }
});
