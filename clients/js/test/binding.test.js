// Locks that are tied to a connection: bound to it, or told over it that others wait.

import assert from "node:assert/strict";
import { mock } from "node:test";
import { Binding } from "../src/binding.js";
import { abort, assertAbout, assertTimes, NOWHERE, pack, simulated, sleep, watched } from "./simulated.js";

const BOUND = { leaseMs: 3_600_000, bound: true }; // the window is 4 s
const NO_KEEPALIVE = { pingIntervalMs: 3_600_000, pingTimeoutMs: 3_600_000 };
const [TRY, RETRY, FLAG_BOUND] = [1, 2, 8];

const pingsOn = (node, link) => node.requests("P").filter((request) => request.link === link);
const linkOf = (node, ops, index = 0) => node.requests(ops)[index].link;

/** Acquires a bound lock, and waits for the ping that every bound acquire causes. */
async function settled(client, node, options) {
  const held = await watched(client, { ...BOUND, ...options });
  await sleep(1500);
  return { ...held, link: linkOf(node, "A") };
}

simulated("a connection is pinged four times per window while it carries a bound lock", NO_KEEPALIVE, async (client, node) => {
  const { lock, link } = await settled(client, node);
  const start = pingsOn(node, link).at(-1).at;
  const since = () => node.requests("P").filter(({ at }) => at > start);
  await sleep(3000);
  await lock.release();
  await sleep(20_000);
  assertTimes(since(), start, [1000, 2000, 3000]);
  assert.ok(since().every((request) => request.link === link));
});

simulated("other responses on the connection take the place of pings", NO_KEEPALIVE, async (client, node) => {
  const { lock } = await settled(client, node);
  const pings = node.requests("P").length;
  for (let i = 0; i < 20; i++) {
    await client.extend("other", 9, 1000);
    await sleep(200);
  }
  assert.deepEqual([lock.held, node.requests("P").length], [true, pings]);
});

for (const [pongMs, links] of [[950, 2], [1050, 3]]) {
  simulated(`a pong after ${pongMs} ms, with a window of 4 s`, NO_KEEPALIVE, async (client, node) => {
    const { lock } = await settled(client, node);
    node.delay("P", pongMs);
    await sleep(10_000);
    assert.deepEqual([lock.held, node.links.length], [true, links]);
  });
}

simulated("a ping that is sent late still gets a quarter of the window", NO_KEEPALIVE, async (client, node, block) => {
  const { lock } = await settled(client, node);
  node.delay("P", 900);
  block(900);
  await sleep(10_000);
  assert.deepEqual([lock.held, node.links.length], [true, 2]);
});

simulated("after a blocked event loop a silent connection gets a quarter of the window", NO_KEEPALIVE, async (client, node, block) => {
  const { assertLost } = await settled(client, node);
  node.hook = () => true;
  block(10_000);
  await sleep(5000);
  assertLost("disconnected", 12_500);
});

simulated("every block of the event loop is excused if the node responds in between", NO_KEEPALIVE, async (client, node, block) => {
  const { lock } = await settled(client, node);
  for (let i = 0; i < 3; i++) {
    block(10_000);
    assert.ok(lock.held);
    await sleep(1500);
  }
  assert.deepEqual([lock.held, node.links.length], [true, 2]);
});

simulated("a blocked event loop is no excuse once the connection has ended", NO_KEEPALIVE, async (client, node, block) => {
  const { assertLost } = await settled(client, node);
  node.hook = () => true;
  for (const link of [...node.links]) link.destroy();
  await sleep(10);
  block(4000);
  await sleep(5000);
  assertLost("disconnected", 5510);
});

simulated("a blocked event loop gets a new ping although an earlier one is unanswered", NO_KEEPALIVE, async (client, node, block) => {
  const { lock } = await settled(client, node);
  node.intercept("P");
  await sleep(600);
  block(10_000);
  await sleep(10_000);
  assert.deepEqual([lock.held, node.links.length], [true, 2]);
});

simulated("the age of a grant is no excuse", NO_KEEPALIVE, async (client, node) => {
  node.hook = () => true;
  setTimeout(() => node.answer(node.requests("A")[0]), 3500);
  const { assertLost } = await watched(client, BOUND);
  await sleep(5000);
  assertLost("disconnected", 4000);
});

simulated("the locks of a connection that is still open end before any listener runs", NO_KEEPALIVE, async (client, node, block) => {
  const locks = [];
  for (node.token = 1; node.token <= 3; node.token++) locks.push(await client.acquire(`job-${node.token}`, BOUND));
  assert.equal(linkOf(node, "A", 2), linkOf(node, "A", 0));
  let seen;
  locks[0].signal.addEventListener("abort", () => (seen = locks[2].held));
  node.hook = () => true;
  for (let i = 0; i < 2; i++) {
    block(10_000);
    await sleep(10);
  }
  assert.equal(seen, false);
});

simulated("a bound lock that cannot be reattached is lost with its window, and released", NO_KEEPALIVE, async (client, node) => {
  const { link, start, assertLost } = await settled(client, node);
  node.intercept("A", () => {}, Infinity);
  link.destroy();
  await sleep(20_000);
  assertLost("disconnected", 4750);
  assertTimes(node.requests("R"), start, [4750]);
  assertTimes(node.requests("A"), start, [0, 1500, 2500, 3500, 4500]);
});

simulated("a bound lock that reads as lost before its timer rings is released", {}, async (client, node, block) => {
  const { lock, link } = await settled(client, node);
  node.intercept("A");
  link.destroy();
  await sleep(10);
  block(4000);
  assert.deepEqual([lock.held, lock.signal.reason.reason], [false, "disconnected"]);
  await sleep(10);
  assert.deepEqual(node.released, [1]);
});

simulated("a reattachment repeats the acquire once, as a try, and moves the window", NO_KEEPALIVE, async (client, node) => {
  const { lock, link } = await settled(client, node);
  await lock.extend(7_200_000);
  for (const each of [...node.links]) each.destroy();
  await sleep(20_000);
  const [first, again, ...more] = node.requests("A");
  assert.deepEqual([lock.held, more, again.flags, again.leaseMs], [true, [], TRY | RETRY | FLAG_BOUND, 7_200_000]);
  assert.deepEqual(again.fields.subarray(10, 26), first.fields.subarray(10, 26));
  assert.ok(again.link !== link && pingsOn(node, again.link).length > 10);
});

simulated("a reattachment does not extend a lock without automatic extension", {}, async (client, node) => {
  const { assertLost } = await watched(client, { bound: true, leaseMs: 9000 });
  await sleep(4000);
  linkOf(node, "A").destroy();
  await sleep(10_000);
  assertLost("expired", 9000);
  assert.deepEqual(node.requests("AE").map(({ op }) => op), ["A", "A"]);
});

simulated("the end of another connection does not concern a bound lock", {}, async (client, node) => {
  const { lock, link } = await settled(client, node);
  node.links.find((other) => other !== link).destroy();
  await sleep(20_000);
  assert.deepEqual([lock.held, node.requests("A").length], [true, 1]);
});

simulated("a lock that is not tied is not reattached, and no pings watch it", NO_KEEPALIVE, async (client, node) => {
  const lock = await client.acquire("jobs");
  await lock.extend();
  await sleep(10_000);
  assert.ok(node.requests("P").length <= 1, "only the acquire causes a ping");
  for (const link of [...node.links]) link.destroy();
  await sleep(10_000);
  assert.deepEqual([lock.held, node.requests("A").length], [true, 1]);
});

for (const [name, respond, released] of [
  ["no grant", (request) => request.reply("T"), []],
  ["a new grant", (request) => request.reply("A", pack([8, 2], [4, 1000])), [2]],
]) {
  simulated(`a reattachment that finds ${name} ends the lock`, {}, async (client, node) => {
    const { link, assertLost } = await settled(client, node);
    node.intercept("A", respond);
    link.destroy();
    await sleep(10_000);
    assertLost("denied", 1500);
    assert.deepEqual(node.released, released);
  });

  simulated(`a reattachment that finds ${name} after a release reports no loss`, {}, async (client, node) => {
    const { lock, link, losses } = await settled(client, node);
    node.intercept("A");
    link.destroy();
    await sleep(10);
    await lock.release();
    respond(node.requests("A")[1]);
    await sleep(10_000);
    assert.deepEqual([losses, node.released], [[], [1, ...released]]);
  });
}

for (const [name, respond] of [
  ["an error", (request) => request.refuse(6)],
  ["a redirect", (request) => request.reply("M", NOWHERE)],
  ["a dropped connection", (request) => request.link.destroy()],
]) {
  simulated(`a reattachment is repeated after ${name}`, {}, async (client, node) => {
    const { lock, link } = await settled(client, node);
    node.intercept("A", respond);
    link.destroy();
    await sleep(20_000);
    assert.deepEqual([lock.held, node.requests("A").length], [true, 3]);
  });
}

for (const op of ["A", "E"]) {
  simulated(`a confirmation (${op}) after the release leaves nothing to watch`, NO_KEEPALIVE, async (client, node) => {
    const { lock, link } = await settled(client, node);
    node.intercept(op);
    if (op === "A") link.destroy();
    else await abort((signal) => lock.extend(3_600_000, { signal }));
    await sleep(10);
    await lock.release();
    node.answer(node.requests(op).at(-1));
    await sleep(3000);
    const pings = node.requests("P").length;
    await sleep(10_000);
    assert.deepEqual([node.requests("P").length, node.released], [pings, [1]]);
  });
}

simulated("a confirmation after the loss does not revive a bound lock", {}, async (client, node) => {
  const { lock, link, assertLost } = await settled(client, node);
  node.intercept("A", () => {}, Infinity);
  link.destroy();
  await sleep(4000);
  for (const request of node.requests("A").slice(1)) node.answer(request);
  await sleep(10_000);
  assertLost("disconnected", 4750);
  assert.deepEqual([lock.held, node.released], [false, [1]]);
});

simulated("a bound lock follows its extension", NO_KEEPALIVE, async (client, node) => {
  const { lock, link } = await settled(client, node);
  await lock.extend(3_600_000);
  assert.notEqual(linkOf(node, "E"), link);
  const pings = pingsOn(node, link).length;
  link.muted = true;
  await sleep(20_000);
  assert.deepEqual([lock.held, node.requests("A").length, pingsOn(node, link).length], [true, 1, pings]);
  linkOf(node, "E").destroy();
  await sleep(10);
  assert.equal(node.requests("A").length, 2);
});

for (const [name, respond] of [
  ["long delayed", (request, node) => setTimeout(() => node.answer(request), 5000)],
  ["refused", (request) => request.refuse(4)],
]) {
  simulated(`an extension that is ${name} does not take a bound lock from its connection`, NO_KEEPALIVE, async (client, node) => {
    const { lock, link } = await settled(client, node);
    node.intercept("E", (request) => respond(request, node));
    await assert.rejects(lock.extend(3_600_000, { signal: abortAfter(100) }));
    assert.notEqual(linkOf(node, "E"), link);
    await sleep(20_000);
    assert.deepEqual([lock.held, pingsOn(node, linkOf(node, "E")).length], [true, 0]);
  });
}

function abortAfter(ms) {
  const controller = new AbortController();
  setTimeout(() => controller.abort(), ms);
  return controller.signal;
}

simulated("a delayed confirmation takes a bound lock from a connection that has stepped down", NO_KEEPALIVE, async (client, node) => {
  const { lock, link } = await settled(client, node);
  node.intercept("A", () => {}, Infinity);
  link.destroy();
  await sleep(2500);
  node.answer(node.requests("A")[1]);
  await sleep(20_000);
  assert.ok(lock.held);
});

// The lock may have moved to the other connection after the node made the response.
simulated("a confirmation does not count if another carrier has ended since its request", NO_KEEPALIVE, async (client, node) => {
  const { lock, link } = await settled(client, node);
  node.hook = ({ op }) => "AE".includes(op);
  await abort((signal) => lock.extend(3_600_000, { signal }));
  assert.notEqual(linkOf(node, "E"), link);
  link.destroy();
  await sleep(10);
  node.answer(node.requests("E")[0]);
  await sleep(10_000);
  assert.equal(lock.signal.reason.reason, "disconnected");
});

simulated("an automatic extension that is due reattaches the lock as well", NO_KEEPALIVE, async (client, node) => {
  node.intercept("E", (request) => linkOf(node, "A").destroy() ?? request.link.destroy());
  const lock = await client.acquire("jobs", { bound: true, leaseMs: 9000, autoExtend: true });
  await sleep(20_000);
  assert.deepEqual([lock.held, node.requests("A").length], [true, 1]);
});

simulated("a lock that asks about waiters is reattached, and does not depend on its connection", {}, async (client, node) => {
  const told = [];
  const lock = await client.acquire("jobs", { onContended: ({ token }, waiters) => told.push([token, waiters]) });
  linkOf(node, "A").destroy();
  await sleep(10);
  linkOf(node, "A", 1).pushWaiters(1, 3);
  await sleep(10);
  node.hook = () => true;
  await sleep(20_000);
  assert.deepEqual([lock.held, told], [true, [[1, 3]]]);
  assertAbout(lock.remainingMs, 9980);
});

simulated("waiters are not reported to a lock that did not ask, or has ended", {}, async (client, node) => {
  const told = [];
  const ticket = Buffer.alloc(16, 1);
  const plain = await client.acquire("jobs", { leaseMs: 30_000, ticket });
  await client.acquire("jobs", { leaseMs: 30_000, ticket, onContended: (_, waiters) => told.push(waiters) });
  node.links[0].pushWaiters(1, 1);
  await sleep(10);
  assert.deepEqual([told, plain.held, node.links.length], [[1], true, 2]);
  node.links[0].pushWaiters(1, 2);
  node.links[0].pushLoss(1, "F");
  await sleep(10);
  assert.deepEqual(told, [1]);
});

simulated("every challenge is answered on its connection, also behind an unanswered ping", {}, async (client, node) => {
  node.hook = ({ op }) => "AP".includes(op);
  const waiting = client.acquire("jobs");
  await sleep(1100);
  const link = linkOf(node, "A");
  for (let i = 0; i < 2; i++) link.respond("P\0", 0, "", Buffer.alloc(0));
  await sleep(1);
  assert.deepEqual(node.requests("P").map((ping) => [ping.link === link, ping.flags]), [[true, 0], [true, 1], [true, 1]]);
  node.answer(node.requests("A")[0]);
  await waiting;
});

/** Makes the node respond like a new Raft leader: it names an epoch until that is confirmed. Returns the confirmations. */
function inherit(node) {
  const [epoch, lease, confirmations] = [pack([8, 77]), pack([4, BOUND.leaseMs]), []];
  node.hook = (request) => {
    if (request.op === "A" && request.fields.subarray(-8).equals(epoch)) confirmations.push(request);
    if (confirmations.length > 0 || !"AE".includes(request.op)) return false;
    request.reply(request.op, Buffer.concat(request.op === "E" ? [lease, epoch] : [pack([8, node.token]), lease, pack([2, 0xffff]), epoch]));
    return true;
  };
  return confirmations;
}

for (const namedBy of ["grant", "reattachment", "extension"]) {
  for (const [ticket, want] of [[undefined, 1], [Buffer.alloc(16, 1), 0]]) {
    simulated(`the epoch in a ${namedBy} is ${want ? "confirmed" : "not confirmed for a caller's ticket"}`, {}, async (client, node) => {
      const acquire = () => client.acquire("jobs", { ...BOUND, ticket });
      let lock = namedBy === "grant" ? null : await acquire();
      const confirmations = inherit(node);
      lock ??= await acquire();
      if (namedBy === "extension") await lock.extend(BOUND.leaseMs);
      if (namedBy === "reattachment") for (const link of [...node.links]) link.destroy();
      await sleep(2000); // the client redials after a quarter of the window at the latest
      assert.deepEqual([confirmations.length, lock.held, lock.slot], [want, true, null]);
      assert.ok(node.requests("H")[0].fields.at(-1) & 64);
    });
  }
}

// It may be from the previous leader, whose pongs must no longer count.
simulated("a late response does not move a lock back after it has confirmed an epoch", NO_KEEPALIVE, async (client, node) => {
  const { lock } = await settled(client, node);
  node.intercept("E");
  const extending = lock.extend(BOUND.leaseMs);
  await sleep(10);
  const [late] = node.requests("E");
  const confirmations = inherit(node);
  await extending;
  await sleep(10);
  const add = mock.method(Binding.prototype, "add");
  node.answer(late);
  await sleep(10);
  add.mock.restore();
  assert.deepEqual([confirmations.length, add.mock.callCount()], [1, 0]);
});

// The lock stays with its healthy connection, which may lead to the previous leader.
simulated("a response that is too old to move a lock confirms no epoch", NO_KEEPALIVE, async (client, node) => {
  const { lock } = await settled(client, node);
  const confirmations = inherit(node);
  const replaces = mock.method(Binding.prototype, "replaces", () => false);
  await lock.extend(BOUND.leaseMs);
  await sleep(1000);
  replaces.mock.restore();
  assert.deepEqual([confirmations.length, lock.held], [0, true]);
});

simulated("an expiry is reported by the earliest timer while a reattachment is unanswered", NO_KEEPALIVE, async (client, node, block) => {
  const { lock, losses } = await watched(client, { leaseMs: 3000, onContended() {} });
  const until = performance.now() + lock.remainingMs;
  node.intercept("A", () => {}, Infinity);
  linkOf(node, "A").destroy();
  block(0.5); // timers count whole milliseconds, so the earliest one is now half a millisecond late
  await sleep(4000);
  assert.equal(losses[0].reason, "expired");
  assert.ok(losses[0].at - until < 1, `${losses[0].at - until} ms late`);
});
