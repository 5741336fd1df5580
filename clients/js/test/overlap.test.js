// A connection attempt that hangs does not use up the time of a release, and a slow one is not cut short.

import assert from "node:assert/strict";
import net from "node:net";
import { networkTest } from "./network.js";
import { Link, simulated, sleep } from "./simulated.js";

/** @typedef {import("./simulated.js").SimulatedNode} SimulatedNode */

/** A reconnect interval that finds no node. */
const RARELY = { reconnectMs: 86_400_000 };

/** A socket whose TCP handshake does not end. */
class HangingLink extends Link {
  /**
   * @param {string} name
   * @param {unknown[]} details
   */
  emit(name, ...details) {
    return name !== "connect" && super.emit(name, ...details);
  }
}

/**
 * Ends the node's connections. For `ms`, new ones hang in that phase.
 *
 * @param {SimulatedNode} node
 * @param {"dial" | "hello"} phase
 * @param {number} ms
 */
async function hang(node, phase, ms) {
  const back = performance.now() + ms;
  net.connect = () => {
    const hangs = performance.now() < back;
    const link = hangs && phase === "dial" ? new HangingLink(node) : new Link(node);
    link.muted = hangs;
    node.links.push(link);
    return link;
  };
  for (const link of node.links.splice(0)) link.destroy();
  await sleep(1);
}

/** @param {SimulatedNode} node */
const countOpen = (node) => node.links.filter(({ destroyed }) => !destroyed).length;

for (const phase of /** @type {const} */ (["dial", "hello"])) {
  simulated(`a release overtakes an attempt that hangs in the ${phase}`, RARELY, async (client, node) => {
    const lock = await client.acquire("jobs");
    await hang(node, phase, 3500);
    await lock.release();
    assert.deepEqual([node.links.length, countOpen(node)], [5, 1]);
  });
}

simulated("an automatic extension overtakes a hanging attempt", RARELY, async (client, node) => {
  const lock = await client.acquire("jobs", { leaseMs: 6000, autoExtend: true });
  await hang(node, "hello", 3500);
  await sleep(10_000);
  assert.ok(lock.held);
});

networkTest("a release overtakes a hanging attempt at a redirect's target", async (network) => {
  const [, active] = network.cluster("ours", "ours");
  const lock = await network.start("n1.test").acquire("jobs");
  delete network.servers["10.0.0.2"];
  setTimeout(() => (network.servers["10.0.0.2"] = active), 2500);
  for (const link of active.links) link.destroy();
  await sleep(1);
  await lock.release();
});

for (const [others, answer] of /** @type {const} */ ([["are as slow", () => {}], ["fail", ({ link }) => link.destroy()]])) {
  simulated(`a release connects over a slow link if the later attempts ${others}`, RARELY, async (client, node) => {
    const lock = await client.acquire("jobs");
    await hang(node, "hello", 0);
    node.intercept("H", (request) => {
      if (request.link === node.links[0]) setTimeout(() => node.answer(request), 4500);
      else answer(request);
    }, Infinity);
    await lock.release();
    assert.equal(countOpen(node), 1);
  });
}

simulated("overlapping attempts are limited, and end with the client", { releaseRetryMs: 40_000 }, async (client, node) => {
  await hang(node, "hello", Infinity);
  const releases = Promise.allSettled(Array.from({ length: 40 }, (_, i) => client.release(`jobs/${i}`, 7)));
  await sleep(30_000);
  assert.ok(node.links.length >= 30 && node.links.length <= 38, `${node.links.length} dials`);
  assert.ok(countOpen(node) <= 7, `${countOpen(node)} sockets`);
  const began = performance.now();
  await assert.rejects(client.acquire("other"), { code: "NO_ACTIVE" }); // although some attempt is always pending
  assert.ok(performance.now() - began < 5000);
  await client.close();
  await releases;
  const dials = node.links.length;
  await sleep(3000);
  assert.deepEqual([node.links.length, countOpen(node)], [dials, 0]);
});

simulated("attempts do not overlap without an urgent request", { patience: true }, async (client, node) => {
  await client.acquire("held", { leaseMs: 3_600_000, autoExtend: true });
  await hang(node, "hello", Infinity);
  client.acquire("jobs").catch(() => {});
  await assert.rejects(client.release("other", 7), { code: "NO_ACTIVE" });
  const before = node.links.length;
  await sleep(30_000);
  assert.ok(node.links.length - before <= 2 * 6, `${node.links.length - before} dials`);
});
