// The outcomes of tryWithLock, in virtual time.

import assert from "node:assert/strict";
import { setTimeout as realSleep } from "node:timers/promises";
import { HoldfastError, tryWithLock } from "../src/index.js";
import { abort, assertAbout, NOWHERE, simulated, sleep } from "./simulated.js";

const FAILURE = new Error("the work has failed");
const WAIT = { waitMs: 2000 };

const warnings = [];
process.emitWarning = (message, name) => warnings.push(`${name}: ${message}`);

/** Checks a result other than done, and its warning. */
function assertFailure(result, outcome, error) {
  const emitted = warnings.splice(0);
  assert.equal(result.outcome, outcome);
  assert.throws(result.get, error);
  assert.throws(result.get, (thrown) => thrown === result.error);
  const { message, cause } = result.error;
  const wasGranted = cause?.code === "LOST" && cause.reason !== "expired";
  const wanted = outcome === "lost" ? message : wasGranted ? cause.message : `"jobs": unavailable: ${message}`;
  assert.deepEqual(emitted, outcome === "busy" ? [] : [`HoldfastWarning: ${wanted}`]);
}

function force(node, token = 1) {
  node.links[0].pushLoss(token, "F");
  return sleep(10);
}

function freeze(node) {
  node.hook = () => true;
}

const always = (op, action) => (node) => node.intercept(op, action, Infinity);
const denyReleases = always("R", (request) => request.reply("N"));

simulated("done: it waits, extends and releases", {}, async (client, node) => {
  node.delay("A", 1000);
  const result = await tryWithLock(client, "jobs", { ...WAIT, leaseMs: 3000 }, (lock) => sleep(10_000).then(() => lock.token));
  assert.deepEqual([result.outcome, result.error, result.get(), node.released, warnings], ["done", null, 1, [1], []]);
});

simulated("done: the work releases the lock", {}, async (client, node) => {
  const { outcome } = await tryWithLock(client, "jobs", (lock) => lock.release());
  assert.deepEqual([outcome, node.released], ["done", [1]]);
});

simulated("done: the release fails", {}, async (client, node) => {
  const abandoned = new Promise((resolve) => client.once("abandoned", resolve));
  const { outcome } = await tryWithLock(client, "jobs", () => freeze(node));
  assert.deepEqual([outcome, (await abandoned).code], ["done", "NO_ACTIVE"]);
  assert.match(warnings.pop(), /"jobs": not released/);
});

for (const [name, outcome, code, options, prepare] of [
  ["taken", "busy", "NOT_ACQUIRED", {}, always("A", (request) => request.reply("T"))],
  ["the wait times out", "busy", "NOT_ACQUIRED", WAIT, always("A", (request) => setTimeout(() => request.reply("T"), 2000))],
  ["removed by an operator", "busy", "NOT_ACQUIRED", WAIT, always("A", (request) => request.reply("C"))],
  ["connections drop", "unavailable", "NO_ACTIVE", {}, always("A", (request) => request.link.destroy())],
  ["a try at a frozen node", "unavailable", "NO_ACTIVE", {}, freeze],
  ["a wait at a frozen node", "unavailable", "NOT_ACQUIRED", WAIT, freeze],
  ["error 5", "unavailable", "SERVER", {}, always("A", (request) => request.refuse(5))],
  ["error 6", "unavailable", "NO_ACTIVE", {}, always("A", (request) => request.refuse(6))],
  ["error 6 in a wait", "unavailable", "NOT_ACQUIRED", WAIT, always("A", (request) => request.refuse(6))],
  ["the grant is late", "unavailable", "NOT_ACQUIRED", { leaseMs: 100 }, (node) => {
    node.hook = (request) => setTimeout(() => node.answer(request), 200);
  }],
  ["the first extension is denied", "unavailable", "NOT_ACQUIRED", { holdAtLeastMs: 1 }, always("E", (request) => request.reply("N"))],
  ["a loss follows the grant", "unavailable", "NOT_ACQUIRED", {}, (node) => node.intercept("A", (request) => {
    node.answer(request);
    request.link.pushLoss(1, "F");
  })],
]) {
  simulated(`${outcome}: ${name}`, { patience: true }, async (client, node) => {
    prepare(node);
    assertFailure(await tryWithLock(client, "jobs", options, assert.fail), outcome, { code });
  });
}

for (const [name, interrupt] of [
  ["a drop", (request) => request.link.destroy()],
  ["a redirect", (request) => request.reply("M", NOWHERE)],
  ["error 6", (request) => request.refuse(6)],
  ["a delayed copy", (request) => request.reply("C", Buffer.of(1))],
]) {
  simulated(`unavailable: the wait ends before the retry after ${name}`, {}, async (client, node) => {
    node.intercept("A", (request) => setTimeout(() => interrupt(request), 2001));
    const start = performance.now();
    const result = await tryWithLock(client, "jobs", WAIT, assert.fail);
    assertAbout(performance.now() - start, 2000);
    assertFailure(result, "unavailable", { code: "NOT_ACQUIRED" });
    assert.equal(result.error.cause.code, "NO_ACTIVE");
  });
}

for (const [name, reason, work] of [
  ["the work ignores it", "forced", ({ node }) => force(node)],
  ["the work throws the signal's reason", "forced", ({ node, lock }) => force(node).then(() => lock.signal.throwIfAborted())],
  ["the work is aborted", "forced", ({ node, lock }) => force(node).then(() => realSleep(1, null, { signal: lock.signal }))],
  ["the maximum hold", "max-hold", () => sleep(6000)],
  ["only the release finds it", "denied", ({ node }) => denyReleases(node)],
  ["the work's release finds it", "denied", ({ node, lock }) => {
    denyReleases(node);
    return lock.release();
  }],
  ["the work ignores what its release finds", "denied", ({ node, lock }) => {
    denyReleases(node);
    return lock.release().catch(() => {});
  }],
  ["the client is closed", "closed", ({ client }) => client.close()],
  ["the client is closing", "closed", ({ client }) => void client.close()],
]) {
  simulated(`lost: ${name}`, {}, async (client, node) => {
    const result = await tryWithLock(client, "jobs", { maxHoldMs: 5000 }, (lock) => work({ client, node, lock }));
    assertFailure(result, "lost", { code: "LOST", reason });
  });
}

for (const [name, expected, work] of [
  ["an error", (error) => error === FAILURE, () => Promise.reject(FAILURE)],
  ["undefined", (error) => error === undefined, () => Promise.reject()],
  ["an error with the signal's reason as its cause", /wrapped/, ({ lock }) => Promise.reject(new Error("wrapped", { cause: lock.signal.reason }))],
  ["an inner lock is busy", { code: "NOT_ACQUIRED" }, async ({ client, node }) => {
    node.intercept("A", (request) => request.reply("T"));
    return (await tryWithLock(client, "jobs", assert.fail)).get();
  }],
  ["an inner lock is lost", { code: "LOST", token: 2 }, ({ client, node }) => client.withLock("jobs", { shared: true }, () => force(node, 2))],
  ["an inner lock is not released", { code: "NO_ACTIVE" }, async ({ client, node }) => {
    node.hook = (request) => request.op === "R" && request.token === 2;
    await (await client.acquire("inner")).release();
  }],
]) {
  for (const lost of [false, true]) {
    simulated(`the work's error passes through: ${name}; lost too: ${lost}`, {}, async (client, node) => {
      await assert.rejects(tryWithLock(client, "jobs", { shared: true }, async (lock) => {
        node.token = 2;
        if (lost) await force(node);
        return work({ client, node, lock });
      }), expected);
      assert.equal(node.released.includes(1), !lost);
    });
  }
}

simulated("refusals are thrown", {}, async (client, node) => {
  for (const serverCode of [3, 4, 7, 9]) {
    node.intercept("A", (request) => request.refuse(serverCode));
    await assert.rejects(tryWithLock(client, "jobs", assert.fail), { serverCode });
  }
  await client.close();
  await assert.rejects(tryWithLock(client, "jobs", assert.fail), { code: "CLOSED" });
});

simulated("invalid arguments are thrown", {}, async (client, node) => {
  for (const [message, ...args] of [
    [/^client: /, {}, "jobs", assert.fail],
    [/^key: /, client, "a\tb", assert.fail],
    [/^work: a generator/, client, "jobs", function* () {}],
    [/^autoExtend: /, client, "jobs", { autoExtend: false }, assert.fail],
    [/^holdAtLeastMs: -1/, client, "jobs", { holdAtLeastMs: -1 }, assert.fail],
    [/^holdAtLeastMs: .* bound/, client, "jobs", { holdAtLeastMs: 1, bound: true }, assert.fail],
    [/^holdAtLeastMs: .* maxHoldMs/, client, "jobs", { holdAtLeastMs: 1001, maxHoldMs: 1000 }, assert.fail],
  ]) {
    await assert.rejects(tryWithLock(...args), { code: "INVALID_ARGUMENT", message });
  }
  for (const call of ["acquire", "tryAcquire", "withLock", "lead"]) {
    await assert.rejects(client[call]("jobs", { holdAtLeastMs: 1 }, assert.fail), /holdAtLeastMs: no such option/);
  }
  assert.deepEqual(node.requests("A"), []);
});

simulated("the caller's abort is thrown", {}, async (client, node) => {
  await abort((signal) => tryWithLock(client, "jobs", { signal }, (lock) => sleep(200).then(() => lock.signal.throwIfAborted())));
  assert.deepEqual(node.released, [1]);
  node.intercept("A");
  await abort((signal) => tryWithLock(client, "jobs", { ...WAIT, signal }, assert.fail));
  const signal = AbortSignal.abort(new HoldfastError("LOST", "an outer lock"));
  await assert.rejects(tryWithLock(client, "jobs", { signal }, assert.fail), (error) => error === signal.reason);
});

simulated("each option is sent as by withLock", {}, async (client, node) => {
  const ticket = Buffer.alloc(16, 1);
  for (const options of [
    {}, WAIT, { leaseMs: 5000 }, { shared: true }, { slots: 3, weight: 2, resize: true }, { value: "v" }, { owner: "o" },
    { bound: true }, { onContended() {} },
  ]) {
    await tryWithLock(client, "jobs", { ticket, ...options }, () => {});
    await client.withLock("jobs", { ticket, waitMs: 0, ...options }, () => {});
    const [actual, expected] = node.requests("A").slice(-2);
    assertAbout(actual.fields.readUInt32BE(4), options.waitMs ?? 0);
    for (const { fields } of [actual, expected]) fields.fill(0, 4, 8); // the wait is rounded
    assert.deepEqual([actual.flags, actual.fields], [expected.flags, expected.fields]);
  }
});
