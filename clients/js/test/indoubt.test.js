// Requests that may have taken effect without a confirmation.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Client } from "../src/index.js";
import { until } from "./nodes.js";
import { ScriptedNode } from "./scripted.js";
import { simulated, sleep } from "./simulated.js";

const MOVED = ["M", Buffer.alloc(4)];
const IN_DOUBT = ["M", Buffer.from([0, 0, 0, 0, 1])];
const LIMIT = ["X", Buffer.from([0, 5, 0, 0])];

async function withNode(work) {
  const node = new ScriptedNode("n1", { active: true });
  const client = new Client(await node.start());
  try {
    await until("all connections", () => client.status().connections.every(({ state }) => state !== "disconnected"));
    await work(client, node);
  } finally {
    await client.close();
    node.kill();
  }
}

/** Aborts an operation once the node has withheld a reply, and returns that request. */
async function abandon(node, operation) {
  const controller = new AbortController();
  const result = operation(controller.signal);
  await until("the request", () => node.unanswered.length > 0);
  controller.abort();
  await assert.rejects(result);
  return node.unanswered[0];
}

test("a release in doubt succeeds", () => withNode(async (client, node) => {
  const lock = await client.acquire("jobs");
  node.replies = [IN_DOUBT];
  await lock.release();
}));

test("a loss after a plain redirect is reported", () => withNode(async (client, node) => {
  const lock = await client.acquire("jobs");
  node.replies = [MOVED];
  await assert.rejects(lock.release(), { code: "LOST" });
}));

test("a try in doubt is cleaned up", () => withNode(async (client, node) => {
  const controller = new AbortController();
  node.replies = [null];
  const result = client.acquire("jobs", { waitMs: 0, signal: controller.signal });
  await until("the request", () => node.unanswered.length > 0);
  node.active = false;
  node.unanswered[0].send(IN_DOUBT);
  await until("discovery", () => node.refused > 1);
  controller.abort();
  await assert.rejects(result);
  node.active = true;
  await until("the release", () => node.released.length > 0);
}));

test("an abandoned retry that hits a limit is cleaned up", () => withNode(async (client, node) => {
  node.replies = [IN_DOUBT, null];
  const { send } = await abandon(node, (signal) => client.acquire("jobs", { waitMs: 0, signal }));
  send(LIMIT);
  await until("the release", () => node.released.length > 0);
}));

test("a bound lock survives an abandoned extension", () => withNode(async (client, node) => {
  const lock = await client.acquire("jobs", { bound: true });
  node.replies = [null];
  const { socket } = await abandon(node, (signal) => lock.extend(30000, { signal }));
  socket.destroy();
  await until("the reattachment", () => node.withdrawn.length > 0);
  await lock.release();
}));

simulated("a replacement after a long wait restarts the search for an active node", {}, async (client, node) => {
  const redirect = (request) => request.reply(...MOVED);
  const replace = (request) => setTimeout(() => request.reply("C", Buffer.from([1])), 11_000);
  const steps = [redirect, replace, redirect];
  node.intercept("A", (request) => steps.shift()(request), steps.length);
  await client.acquire("jobs");
  assert.equal(node.requests("A").length, 4);
});

simulated("a wait without a response is an outage", {}, async (client, node) => {
  node.intercept("A");
  const error = await client.acquire("jobs", { waitMs: 1000 }).catch((failure) => failure);
  assert.deepEqual([error.code, error.cause?.code], ["NOT_ACQUIRED", "NO_ACTIVE"]);
});

simulated("a challenge in the read after the welcome is answered", {}, async (_, node) => {
  node.intercept("H", (hello) => {
    node.answer(hello);
    hello.link.respond("P\0", 0, "", Buffer.alloc(0)); // in the same turn, as a second TLS record would be
  });
  node.links[0].destroy();
  await sleep(2000);
  assert.equal(node.requests("P").filter(({ flags }) => flags === 1).length, 1);
});
