// Time in which the process cannot run does not count against a node, but does count against a lease.

import assert from "node:assert/strict";
import net from "node:net";
import { Client } from "../src/index.js";
import { assertAbout, Link, NOWHERE, simulated, sleep } from "./simulated.js";

/** Answers each request of `op` only after the process has stalled `times` times for 6 s, 10 ms apart. */
function stallDuring(op, node, block, times) {
  node.intercept(op, async (request) => {
    await stall(block, times);
    node.answer(request);
  }, Infinity);
}

async function stall(block, times) {
  for (let i = 0; i < times; i++) {
    block(6000);
    await sleep(10);
  }
}

/** A link whose TCP handshake ends when the test says so. */
class PendingLink extends Link {
  connecting = true;

  emit(name, ...details) {
    return name === "connect" && this.connecting ? false : super.emit(name, ...details);
  }

  complete() {
    this.connecting = false;
    if (!this.destroyed) this.emit("connect");
  }
}

/** Runs `work` with a new client and the list of its links. */
async function withPendingLinks(node, work) {
  const links = [];
  net.connect = () => links[links.push(new PendingLink(node)) - 1];
  const client = new Client();
  await work(client, links).finally(() => client.close());
}

for (const idle of [true, false]) {
  simulated(`stalls do not end a dial; idle: ${idle}`, {}, (_, node, block) => withPendingLinks(node, async (client, links) => {
    const early = idle ? null : client.acquire("jobs");
    await stall(block, 3);
    assert.deepEqual(links.map(({ destroyed }) => destroyed), [false, false]);
    for (const link of links) link.complete();
    await (early ?? client.acquire("jobs"));
  }));
}

// The node and Node itself have time limits of their own for a connection that is being made.
simulated("a dial that fails after a stall is repeated", {}, (_, node, block) => withPendingLinks(node, async (client, links) => {
  const acquired = client.acquire("jobs");
  block(11_000);
  for (const link of [...links]) link.destroy();
  await sleep(10);
  for (const link of links) link.complete();
  await acquired;
}));

simulated("a dial that always fails after a stall is reported", {}, (_, node, block) => withPendingLinks(node, async (client, links) => {
  const failed = assert.rejects(client.acquire("jobs"), { code: "NO_ACTIVE" });
  for (let i = 0; i < 10; i++) {
    block(11_000);
    for (const link of [...links]) link.destroy();
    await sleep(10);
  }
  assert.match(client.status().connections[0].error.message, /before its welcome/);
  await failed;
}));

simulated("closing ends a dial after a stall", {}, (_, node, block) => withPendingLinks(node, async (client, links) => {
  block(11_000);
  await client.close();
  assert.equal(links.length, 2);
}));

simulated("stalls do not use up the timeout of a ping", {}, async (client, node, block) => {
  node.intercept("P", () => {}, Infinity);
  await sleep(5100);
  await stall(block, 3);
  assert.deepEqual(node.links.map(({ destroyed }) => destroyed), [false, false]);
  await sleep(3000);
  assert.ok(node.links[0].destroyed);
});

for (const [name, op, call] of [
  ["an acquire with a short wait", "A", (client) => client.acquire("jobs", { waitMs: 100, leaseMs: 600_000 })],
  ["a release", "R", (client) => client.release("jobs", 1)],
  ["an extension by token", "E", (client) => client.extend("jobs", 1, 600_000)],
]) {
  simulated(`${name} gets its response after stalls`, {}, async (client, node, block) => {
    stallDuring(op, node, block, 6);
    await call(client);
    assert.equal(node.requests(op).length, 1);
  });
}

simulated("stalls do not use up the search for the active node", {}, async (client, node, block) => {
  node.hook = (request) => "AR".includes(request.op) && (request.reply("M", NOWHERE), true);
  const acquired = client.acquire("jobs", { waitMs: 2000 });
  await sleep(100);
  await stall(block, 5);
  node.hook = () => false;
  await acquired;
});

simulated("a process that stalls again and again gives up in the end", {}, async (client, node, block) => {
  node.hook = (request) => "AR".includes(request.op) && (request.reply("M", NOWHERE), true);
  let code;
  client.tryAcquire("jobs").catch((error) => ({ code } = error));
  await stall(block, 60);
  assert.equal(code, "NO_ACTIVE");
});

simulated("a stall does not keep close from releasing what was left behind", {}, async (client, node, block) => {
  node.intercept("A");
  const rejected = assert.rejects(client.acquire("jobs"), { code: "CLOSED" });
  await sleep(10);
  const closed = client.close();
  await sleep(10);
  await stall(block, 1);
  node.answer(node.requests("A")[0]);
  await Promise.all([closed, rejected]);
  assert.deepEqual(node.released, [1]);
});

simulated("an extension ends with its lease, however long the process has stalled", {}, async (client, node, block) => {
  const start = performance.now();
  const lock = await client.acquire("jobs", { leaseMs: 6200 });
  node.intercept("E", () => {}, Infinity);
  const rejected = assert.rejects(lock.extend(60_000), { code: "LOST", reason: "expired" });
  await sleep(10);
  await stall(block, 1);
  await rejected;
  assertAbout(performance.now() - start, 6200);
});

simulated("a closed client leaves no timer running", {}, async (client, node, _, timers) => {
  await client.close();
  await sleep(10_000);
  assert.equal(timers.size, 0);
});

simulated("a stall does not use up the wait for several keys", {}, async (client, node, block) => {
  node.intercept("A", (request) => {
    block(4000);
    node.answer(request);
  });
  await client.acquireAll(["a", "b"], { waitMs: 3000 });
  assert.ok(node.requests("A")[1].fields.readUInt32BE(4) > 2500, "the second key's wait");
});
