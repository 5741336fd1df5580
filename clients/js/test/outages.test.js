// Which waits outlast an outage, what they warn of, and what a failover costs.

import assert from "node:assert/strict";
import { Hold } from "../src/hold.js";
import { tryWithLock } from "../src/index.js";
import { networkTest, Server } from "./network.js";
import { assertAbout, NOWHERE, sleep } from "./simulated.js";

/** @typedef {import("./network.js").Network} Network */

const ADDRESS = "10.0.0.1";
const [UNAUTHENTICATED, UNAVAILABLE] = [2, 6];

/**
 * Defines a test with a node that lets every acquire wait.
 *
 * @param {string} name
 * @param {(given: { network: Network, node: Server, warnings: string[], t: import("node:test").TestContext }) => Promise<void>} work
 */
const outageTest = (name, work) => networkTest(name, (network, t) => {
  const node = (network.servers[ADDRESS] = new Server("n1", "a", "ours"));
  node.intercept("A", undefined, Infinity);
  const warnings = [];
  t.mock.method(process, "emitWarning", (message) => warnings.push(message));
  return work({ network, node, warnings, t });
});

/**
 * @param {Network} network
 * @param {number} ms
 */
async function stop(network, ms) {
  await sleep(2000);
  network.refusing = [ADDRESS];
  for (const link of network.servers[ADDRESS].links) link.destroy();
  await sleep(ms);
  network.refusing = [];
}

outageTest("waiters go on, and each long outage is one warning", async ({ network, node, warnings }) => {
  const client = network.start(ADDRESS);
  const waits = Promise.all([client.acquire("a"), client.withLock("b", () => {}), client.acquireAll(["c", "d"])]);
  for (const [ms, wanted] of [[1000, 0], [30_000, 1], [30_000, 2]]) {
    await stop(network, ms);
    await sleep(5000);
    assert.equal(warnings.length, wanted);
  }
  assert.equal(warnings[0], "no active node: 10.0.0.1:7620: refused; still trying");
  node.hook = () => false;
  await stop(network, 0);
  await waits;
});

const LIMITED_WAITS = {
  acquire: (client, options) => client.acquire("jobs", options),
  withLock: (client, options) => client.withLock("jobs", options, assert.fail),
  lead: (client, options) => client.lead("jobs", options, assert.fail),
  acquireAll: (client, options) => client.acquireAll(["jobs", "more"], options),
  async tryWithLock(client, options) {
    const result = await tryWithLock(client, "jobs", options, assert.fail);
    assert.equal(result.outcome, "unavailable");
    result.get();
  },
};

for (const [name, wait] of Object.entries(LIMITED_WAITS)) {
  outageTest(`a limited ${name} ends on time, and names the outage`, async ({ network, warnings }) => {
    const began = performance.now();
    const stopped = stop(network, 40_000);
    const error = await wait(network.start(ADDRESS), { waitMs: 30_000 }).catch((thrown) => thrown);
    assertAbout(performance.now() - began, 30_000);
    assert.deepEqual([error.code, error.cause?.code], ["NOT_ACQUIRED", "NO_ACTIVE"]);
    assert.match(error.message, /^"jobs" not acquired: not granted within 30000 ms: no active node: 10\.0\.0\.1:7620: refused$/);
    assert.equal(warnings[0], "no active node: 10.0.0.1:7620: refused; still trying");
    await stopped;
  });
}

outageTest("a limited group ends on time if the outage begins between two keys", async ({ network, node }) => {
  node.intercept("A", (request) => {
    node.answer(request);
    network.refusing = [ADDRESS];
    for (const link of node.links) link.destroy();
  });
  const began = performance.now();
  const wait = network.start(ADDRESS).acquireAll(["a", "b"], { waitMs: 20_000 });
  await assert.rejects(wait, { code: "NOT_ACQUIRED", message: /"b".*no active node/ });
  assertAbout(performance.now() - began, 20_000);
});

outageTest("a try late in a failover finds a node that is back before its end", async ({ network, node }) => {
  const client = network.start(ADDRESS);
  node.hook = () => false;
  const stopped = stop(network, 4500);
  await sleep(2000 + 4000);
  assert.ok(await client.tryAcquire("jobs"));
  await stopped;
});

outageTest("tries in a known outage share their dials", async ({ network, t }) => {
  const client = network.start(ADDRESS);
  const stopped = stop(network, 20_000);
  await sleep(10_000);
  const { mock } = t.mock.method(network, "connect");
  const began = performance.now();
  await Promise.all(Array.from({ length: 100 }, () => assert.rejects(client.tryAcquire("jobs"), { code: "NO_ACTIVE" })));
  assert.ok(performance.now() - began < 300);
  assert.ok(mock.callCount() <= 3, `${mock.callCount()} dials`); // one may be the spare connection's
  await stopped;
});

outageTest("a redirected waiter goes on", async ({ network, node, warnings }) => {
  const wait = network.start(ADDRESS).acquire("jobs");
  await sleep(2000);
  Object.assign(node, { redirect: "", hook: () => false });
  node.answer(node.requests("A")[0]);
  await sleep(30_000);
  assert.deepEqual(warnings, ["no active node: 10.0.0.1:7620: a standby; still trying"]);
  node.redirect = null;
  await wait;
});

outageTest("a crash loop neither ends a wait nor spins", async ({ network, node, warnings }) => {
  node.intercept("A", (request) => request.link.destroy(), 20);
  const began = performance.now();
  await network.start(ADDRESS).acquire("jobs");
  assert.ok(performance.now() - began > 2000);
  assert.equal(warnings.length, 1);
});

outageTest("a group goes on after its first grant", async ({ network, node, warnings }) => {
  node.hook = (request) => request.key === "b" && !request.refuse(UNAVAILABLE);
  const wait = network.start(ADDRESS).acquireAll(["a", "b"]);
  await sleep(40_000);
  assert.equal(warnings.length, 1); // although the extensions of "a" are served
  node.hook = () => false;
  await wait;
});

outageTest("with a wrong address an acquire fails, and lead warns", async ({ network, warnings }) => {
  network.refusing = [ADDRESS];
  await assert.rejects(network.start(ADDRESS).acquire("jobs"), { code: "NO_ACTIVE" });
  assert.deepEqual(warnings, []);
  const client = network.start(ADDRESS);
  const leading = assert.rejects(client.lead("jobs", assert.fail), { code: "CLOSED" });
  await sleep(20_000);
  assert.deepEqual(warnings, ["no active node: 10.0.0.1:7620: refused; still trying"]);
  await Promise.all([client.close(), leading]);
});

outageTest("a limit, a signal and a refusal still end a wait", async ({ network, node }) => {
  const client = network.start(ADDRESS);
  const controller = new AbortController();
  const ended = Promise.all([
    assert.rejects(client.acquire("a", { waitMs: 15_000 }), { code: "NOT_ACQUIRED" }),
    assert.rejects(client.acquire("b", { signal: controller.signal }), { name: "AbortError" }),
    assert.rejects(client.acquire("c"), { code: "UNAUTHORIZED" }),
  ]);
  await stop(network, 20_000);
  controller.abort();
  node.intercept("H", (request) => request.refuse(UNAUTHENTICATED), Infinity);
  await ended;
});

outageTest("redirects visit each tied lock once, and no other", async ({ network, node, t }) => {
  const client = network.start(ADDRESS);
  node.hook = ({ key }) => key === "waiting";
  for (; node.token <= 40; node.token++) {
    await client.acquire(`held/${node.token}`, { leaseMs: 600_000, onContended: node.token % 2 ? () => {} : undefined });
    client.acquire("waiting").catch(() => {});
  }
  await sleep(10);
  const { mock } = t.mock.method(Hold.prototype, "adrift");
  for (const request of node.requests("A")) if (request.key === "waiting") request.reply("M", NOWHERE);
  await sleep(1);
  assert.equal(mock.callCount(), 20);
});

/**
 * Returns locks whose first extensions are due in 10 seconds.
 *
 * @param {Network} network
 * @param {number} count
 * @param {boolean} [bound]
 */
async function hold(network, count, bound = false) {
  const client = network.start(ADDRESS);
  const node = network.servers[ADDRESS];
  node.hook = () => false;
  const locks = [];
  for (; node.token <= count; node.token++) locks.push(await client.acquire(`held/${node.token}`, { bound }));
  return locks;
}

outageTest("renewals are not repeated while they wait in a backlog", async ({ network, node }) => {
  const locks = await hold(network, 80);
  const idleAt = new Map();
  node.hook = (request) => {
    const due = Math.max(idleAt.get(request.link) ?? 0, request.at) + 100;
    idleAt.set(request.link, due);
    setTimeout(() => node.answer(request), due - request.at);
    return true;
  };
  await sleep(29_000);
  assert.equal(node.requests("E").length, 2 * locks.length);
  assert.ok(locks.every(({ held }) => held));
});

outageTest("pushes do not delay the repeat of a renewal", async ({ network, node }) => {
  const locks = await hold(network, 2);
  await sleep(9750);
  node.hook = () => true;
  for (let i = 0; i < 4; i++) {
    node.report("ours");
    await sleep(500);
  }
  assert.equal(node.requests("E").length, 2 * locks.length);
});

for (const bound of [false, true]) {
  outageTest(`renewals leave a slow connection for one without a backlog (bound: ${bound})`, async ({ network, node }) => {
    const locks = await hold(network, 80, bound);
    let due = 0;
    node.hook = (request) => {
      if (request.link !== node.links[0]) return false;
      due = Math.max(due, request.at) + 900;
      setTimeout(() => node.answer(request), due - request.at);
      return true;
    };
    await sleep(19_000);
    assert.equal(node.requests("E").filter(({ link }) => link === node.links[0]).length, locks.length / 2);
    await sleep(10_000);
    assert.equal(locks.filter(({ held }) => held).length, locks.length);
  });
}
