// A server that does not know a lock grants its key to the same client again, and a leader's work loses a second lock.

import assert from "node:assert/strict";
import { NOWHERE, simulated, sleep, watched } from "./simulated.js";

const shared = true;
const ticket = Buffer.alloc(16, 1);

for (const [name, first, second, token, lost, key = "jobs"] of [
  ["a higher token", {}, {}, 9, true],
  ["a lower token", {}, {}, 1, true],
  ["an equal token", {}, {}, 5, true],
  ["a try", {}, { waitMs: 0 }, 9, true],
  ["a writer after a reader", { shared }, {}, 9, true],
  ["a reader after a writer", {}, { shared }, 9, true],
  ["a slot after a writer", {}, { slots: 2 }, 9, true],
  ["a reader after a slot", { slots: 2 }, { shared }, 9, true],
  ["a ticket's new grant", { leaseMs: 30_000, ticket }, { leaseMs: 30_000, ticket }, 9, true],
  ["a ticket's same grant", { leaseMs: 30_000, ticket }, { leaseMs: 30_000, ticket }, 5, false],
  ["a second reader", { shared }, { shared }, 9, false],
  ["a second slot", { slots: 2 }, { slots: 3 }, 9, false],
  ["another key", {}, {}, 9, false, "other"],
]) {
  simulated(`${name} ${lost ? "ends" : "leaves"} the earlier lock`, {}, async (client, node) => {
    node.token = 5;
    const { lock, assertLost } = await watched(client, first);
    await sleep(1000);
    node.token = token;
    const later = await client.acquire(key, second);
    if (lost) assertLost("denied", token > 5 ? 1100 : 1000);
    assert.deepEqual([lock.signal.aborted, lock.held, later.held], [lost, !lost, true]);
    await sleep(1000);
    assert.deepEqual(node.released, []);
  });
}

/** Returns 20 ms after the key of a lock with token 1 was granted again, with token 9, on `link`. */
async function grantAgain(client, node, options) {
  const { assertLost } = await watched(client);
  node.token = 9;
  const later = client.acquire("jobs", options);
  await sleep(20);
  return { assertLost, later, link: node.requests("A").at(-1).link };
}

for (const lostToo of [false, true]) {
  simulated(`a grant waits for the notice of the loss, and keeps its own ${lostToo ? "loss" : "waiters"}`, {}, async (client, node) => {
    const told = [];
    const options = { waitMs: 5, onContended: (_, waiters) => told.push(waiters), onLost: ({ reason }) => told.push(reason) };
    const { assertLost, later, link } = await grantAgain(client, node, options);
    if (lostToo) link.pushLoss(9, "S");
    else link.pushWaiters(9, 2);
    node.links.find((other) => other !== link).pushLoss(1, "F");
    await sleep(10);
    assertLost("forced", 20);
    assert.deepEqual(told, [lostToo ? "superseded" : 2]);
    assert.equal((await later).held, !lostToo);
  });
}

for (const [pushed, reason] of [["X", "expired"], ["F", "forced"]]) {
  for (const link of [0, 1]) {
    simulated(`every postponed acquire learns from connection ${link} that its grant was ${reason}`, {}, async (client, node) => {
      const { later } = await grantAgain(client, node, { leaseMs: 30_000, ticket });
      const again = client.acquire("jobs", { leaseMs: 30_000, ticket });
      await sleep(10);
      node.links[link].pushLoss(9, pushed);
      await sleep(200);
      for (const lock of [await later, await again]) assert.equal(lock.signal.reason?.reason, reason);
    });
  }
}

simulated("every postponed acquire learns of its waiters once", {}, async (client, node) => {
  const told = [[], []];
  const [first, second] = [0, 1].map((i) => ({ leaseMs: 30_000, ticket, onContended: (_, waiters) => told[i].push(waiters) }));
  const { later, link } = await grantAgain(client, node, first);
  const again = client.acquire("jobs", second);
  await sleep(10);
  link.pushWaiters(9, 2);
  await sleep(200);
  await Promise.all([later, again]);
  assert.deepEqual(told, [[2], [2]]);
});

simulated("a postponed acquire does not learn of another grant's waiters", {}, async (client, node) => {
  const told = [];
  const { later, link } = await grantAgain(client, node, { onContended: (_, waiters) => told.push(waiters) });
  link.pushWaiters(1, 2);
  await sleep(200);
  assert.deepEqual([(await later).held, told], [true, []]);
});

simulated("a loss that a postponed acquire has kept reaches a lock whose grant it overtook", {}, async (client, node) => {
  await watched(client);
  node.token = 9;
  let slow;
  node.intercept("A", (request) => (slow = request));
  const overtaken = client.acquire("jobs", { ticket, leaseMs: 60, autoExtend: true }); // its short lease ends its wait first
  await sleep(1);
  const postponed = client.acquire("jobs", { leaseMs: 30_000, ticket });
  await sleep(10);
  node.requests("A").at(-1).link.pushLoss(9, "F");
  await sleep(5);
  node.answer(slow);
  await sleep(200);
  assert.deepEqual([(await postponed).held, (await overtaken).held], [false, false]);
});

simulated("a postponed grant that is declined drops its pushes", {}, async (client, node, block) => {
  const { later, link } = await grantAgain(client, node, { leaseMs: 1000 });
  link.pushWaiters(9, 2);
  await sleep(10);
  block(1000);
  await assert.rejects(later, { code: "NOT_ACQUIRED" });
  await sleep(10);
  assert.deepEqual(node.released, [9]);
});

for (const ending of ["abort", "close"]) {
  simulated(`${ending} releases a grant that waits for a notice`, {}, async (client, node) => {
    const controller = new AbortController();
    const { assertLost, later } = await grantAgain(client, node, { signal: controller.signal });
    const rejected = assert.rejects(later, ending === "abort" ? { name: "AbortError" } : { code: "CLOSED" });
    await Promise.all([rejected, ending === "abort" ? controller.abort() : client.close()]);
    await sleep(200);
    assert.deepEqual(node.released, [9]);
    assertLost(ending === "abort" ? "denied" : "closed", 20);
  });
}

for (const event of ["disconnect", "redirect"]) {
  simulated(`a bound grant that waits for a notice is reattached after a ${event}`, {}, async (client, node) => {
    const { later, link } = await grantAgain(client, node, { bound: true });
    if (event === "disconnect") link.destroy();
    else link.respond("M\0", 0, "", NOWHERE);
    await sleep(6000);
    assert.deepEqual([(await later).held, node.requests("A").length, node.released], [true, 3, []]);
  });
}

for (const [name, leaseMs] of [["a short lease", 60], ["a disconnect", 30_000]]) {
  simulated(`${name} ends the wait for a notice`, {}, async (client, node) => {
    const { assertLost, later, link } = await grantAgain(client, node, { leaseMs });
    if (name === "a disconnect") link.destroy();
    await sleep(20);
    assertLost("denied", 30);
    assert.deepEqual([(await later).held, node.released], [true, []]);
  });
}

simulated("several keys end all readers", {}, async (client, node) => {
  const readers = [];
  for (; node.token <= 3; node.token++) readers.push(await client.acquire("jobs", { shared }));
  await readers[0].release();
  await client.acquireAll(["jobs", "other"]);
  assert.deepEqual(readers.map(({ signal }) => signal.reason?.code), ["RELEASED", "LOST", "LOST"]);
});

simulated("a reader that has ended does not hide a writer", {}, async (client, node) => {
  const locks = [];
  for (; node.token <= 3; node.token++) locks.push(await client.acquire("jobs", { shared: node.token !== 2 }));
  assert.deepEqual(locks.map(({ held }) => held), [false, false, true]);
});

for (const token of [1, 9]) {
  simulated(`of the tokens 5 and ${token} in flight, the higher stays`, {}, async (client, node) => {
    node.delay("A", 50);
    const slow = client.acquire("jobs").then(({ held }) => held, ({ code }) => code);
    await sleep(10);
    node.token = 5;
    const fast = await client.acquire("jobs");
    node.token = token;
    await sleep(1000);
    assert.deepEqual([await slow, fast.held, node.released], token < 5 ? ["NOT_ACQUIRED", true, [1]] : [true, false, []]);
  });
}

simulated("an expiry that the next grant reveals keeps its reason", {}, async (client, node, block) => {
  const { assertLost } = await watched(client, { leaseMs: 1000 });
  node.token = 9;
  block(1500);
  await client.acquire("jobs");
  assertLost("expired", 1500);
});

simulated("a reconnection and a release in flight cost no lock", {}, async (client, node) => {
  const { lock, losses } = await watched(client);
  for (const link of node.links) link.destroy();
  await sleep(5000);
  node.delay("R", 50);
  node.token = 9;
  await Promise.all([lock.release(), client.acquire("jobs")]);
  assert.deepEqual(losses, []);
});

for (const ownLoss of ["none", "pushed", "found by the release"]) {
  for (const [releases, swallows] of [[false, false], [false, true], [true, false], [true, true]]) {
    simulated(`lead judges by its own lock: ${JSON.stringify({ ownLoss, releases, swallows })}`, {}, async (client, node) => {
      const outcome = await client.lead("jobs", async (own) => {
        if (own.token > 1) return "second term";
        node.token = 2;
        const loss = await client.withLock("job", async () => {
          node.token = 3;
          node.links[0].pushLoss(2, "F");
          if (ownLoss === "pushed") node.links[0].pushLoss(1, "F");
          if (ownLoss === "found by the release") node.intercept("R", (request) => request.reply("N"));
          await sleep(10);
        }).catch((error) => error);
        if (releases) await own.release().catch(() => {});
        if (swallows) return "first term";
        throw loss;
      }).catch(({ code, key }) => `${code} ${key}`);
      assert.equal(outcome, ownLoss !== "none" ? "second term" : swallows ? "first term" : "LOST job");
    });
  }
}
