// What a client says and does when its addresses lead to two clusters.

import assert from "node:assert/strict";
import { networkTest, Server } from "./network.js";
import { sleep } from "./simulated.js";

const [A, B] = ["10.0.0.1", "10.0.0.2"];
const MESSAGE = 'no active node: 10.0.0.2:7620: node "n1" there and node "n1" at 10.0.0.1:7620 belong to two clusters ' +
  '(IDs "y" and "x"): list the addresses of one cluster only';
const REFUSED = { code: "NO_ACTIVE", message: MESSAGE };

/** @param {import("./network.js").Network} network */
function serveTwo(network) {
  network.servers = { [A]: new Server("n1", "a", "x"), [B]: new Server("n1", "b", "y") };
  return Object.values(network.servers);
}

networkTest("a new client refuses all calls at once", async (network) => {
  const nodes = serveTwo(network);
  const client = network.start(A, B);
  const began = performance.now();
  await assert.rejects(client.acquire("jobs"), REFUSED);
  await assert.rejects(client.holders("jobs"), REFUSED);
  await assert.rejects(client.release("jobs", 7), REFUSED);
  assert.ok(performance.now() - began < 25);
  assert.deepEqual(nodes.flatMap((node) => node.requests("AREQ")), []);
});

networkTest("a patient wait warns, and goes on when one cluster has stopped", async (network, t) => {
  const [, second] = serveTwo(network);
  const { mock } = t.mock.method(process, "emitWarning", () => {});
  const leading = network.start(A, B).lead("jobs", () => {});
  await sleep(30_000);
  assert.deepEqual(mock.calls.map((call) => call.arguments[0]), [`${MESSAGE}; still trying`]);
  assert.ok(second.links.length < 20, `${second.links.length} dials`);
  network.refusing = [B];
  await leading;
  assert.deepEqual(second.requests("ARE"), []);
});

networkTest("an address that the cluster reports is not waited for", async (network) => {
  const node = new Server("n1", "a", "x");
  network.servers = { [A]: node };
  const client = network.start(A, B);
  setTimeout(() => node.report("x", `n1=${A}:7620#a n2=${B}:7620#b`), 10);
  const began = performance.now();
  await client.acquire("jobs");
  assert.ok(performance.now() - began < 25);
});
