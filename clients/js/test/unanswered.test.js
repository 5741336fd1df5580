// When a client withdraws the ticket of an acquire, and when it must not.

import assert from "node:assert/strict";
import { abort, NOWHERE, pack, simulated, sleep } from "./simulated.js";

/** @typedef {import("./simulated.js").SimulatedNode} SimulatedNode */

const TICKET = Buffer.from("0123456789abcdef");
const FOUND = 7; // the fencing token of the grant that a withdrawal finds

const ACTIONS = {
  dropped: (request) => request.link.destroy(),
  inDoubt: (request) => request.reply("M", Buffer.from([...NOWHERE, 1])),
  redirected: (request) => request.reply("M", NOWHERE),
  unavailable: (request) => request.refuse(6),
  replaced: (request) => request.reply("C", pack([1, 1])),
  granted: (request) => request.reply("A", pack([8, 1], [4, 30_000])),
  found: (request) => request.reply("A", pack([8, FOUND], [4, 30_000])),
  taken: (request) => request.reply("T"),
  removed: (request) => request.reply("C"),
  mismatch: (request) => request.refuse(7),
  limit: (request) => request.refuse(5),
  pending: () => {},
};

const isWithdrawal = ({ fields }) => fields.toString("hex", 26, 35) === "ffffffffffffffff20"; // the last attempt, and UNUSED
const withdrawals = (node) => node.requests("A").filter(isWithdrawal).length;

/**
 * Passes each acquire to the next of the named actions. Withdrawals have a list of their own, after which they find a grant.
 *
 * @param {SimulatedNode} node
 * @param {string[]} acquires
 * @param {string[]} lookups
 */
function script(node, acquires, lookups = []) {
  node.intercept("A", (request) => ACTIONS[isWithdrawal(request) ? lookups.shift() ?? "found" : acquires.shift()](request), 100);
}

// What happens to the first requests, and whether a node may have granted one of them.
for (const [beginning, unanswered] of [
  [[], false], [["unavailable"], false], [["dropped"], true], [["inDoubt"], true],
  [["dropped", "redirected"], true], [["inDoubt", "unavailable"], true],
]) {
  for (const options of [{ waitMs: 0 }, { waitMs: 30_000 }, {}, { waitMs: 0, leaseMs: 30_000, ticket: TICKET }, { leaseMs: 30_000, ticket: TICKET }]) {
    const name = `a wait of ${options.waitMs ?? Infinity}${options.ticket ? " with a ticket" : ""} after [${beginning}]`;

    for (const ending of ["granted", "taken", "removed", "mismatch", "limit"]) {
      simulated(`${name}: ${ending}`, {}, async (client, node) => {
        script(node, [...beginning, ending]);
        const lock = await client.acquire("jobs", options).catch(() => ({ held: false }));
        await sleep(300);
        const mayRemain = ending === "limit" ? beginning.length > 0 : unanswered && ending !== "granted"; // a limit precedes the lookup
        assert.deepEqual([withdrawals(node), node.released], mayRemain && !options.ticket ? [1, [FOUND]] : [0, []]);
        assert.equal(lock.held, ending === "granted");
        assert.equal(new Set(node.requests("A").map(({ fields }) => fields.toString("hex", 10, 26))).size, 1);
      });
    }

    for (const ending of ["granted", "removed", "dropped", "redirected", "replaced", "unavailable"]) {
      simulated(`${name}: aborted, then ${ending}`, {}, async (client, node) => {
        script(node, [...beginning, "pending"]);
        const controller = new AbortController();
        setTimeout(() => controller.abort(), 800);
        await assert.rejects(client.acquire("jobs", { ...options, signal: controller.signal }), { name: "AbortError" });
        ACTIONS[ending](node.requests("A")[beginning.length]);
        await sleep(500);
        const found = (unanswered || !["granted", "removed"].includes(ending)) && !options.ticket ? [FOUND] : [];
        assert.deepEqual([withdrawals(node), node.released.sort()], [found.length, ending === "granted" ? [1, ...found] : found]);
      });
    }
  }
}

for (const ending of ["granted", "removed", "dropped", "inDoubt", "redirected", "replaced", "unavailable"]) {
  for (const [waitMs, delayMs] of [[0, 2000], [Infinity, 2000], [Infinity, 8000]]) { // 8 s is past the release retry time
    simulated(`an aborted wait of ${waitMs} outlives its withdrawal: ${ending} after ${delayMs} ms`, {}, async (client, node) => {
      script(node, ["pending"], ["taken"]);
      await abort((signal) => client.acquire("jobs", { waitMs, signal }));
      await sleep(delayMs);
      assert.equal(withdrawals(node), 1);
      ACTIONS[ending](node.requests("A")[0]);
      await sleep(500);
      assert.deepEqual(node.released, { granted: [1], removed: [] }[ending] ?? [FOUND]);
    });
  }
}

for (const ending of ["dropped", "inDoubt", "redirected", "replaced", "unavailable", "pending"]) {
  simulated(`a withdrawal is repeated: ${ending}`, {}, async (client, node) => {
    script(node, ["dropped", "taken"], [ending]);
    assert.equal(await client.tryAcquire("jobs"), null);
    await sleep(3000);
    assert.deepEqual(node.released, [FOUND]);
  });
}

simulated("close starts no withdrawal", {}, async (client, node) => {
  const abandoned = [];
  client.on("abandoned", (error) => abandoned.push(error));
  script(node, ["pending"], ["taken"]);
  await abort((signal) => client.acquire("jobs", { signal }));
  await sleep(2000);
  await client.close();
  await sleep(6000);
  assert.deepEqual(abandoned, []);
});

const PATIENT = { pingTimeoutMs: 60_000 };

// For 3.5 s, the connection of a background release or an aborted acquire delivers no response.
for (const op of "RA") {
  for (const [ending, wanted] of Object.entries({ slow: 1, dropped: 2, unavailable: 2 })) {
    simulated(`a cleanup is repeated only after a failure: ${op}, ${ending}`, PATIENT, async (client, node) => {
      node.hook = () => true;
      await abort((signal) => client.acquire("jobs", { signal }));
      if (op === "R") ACTIONS.granted(node.requests("A")[0]);
      await sleep(3500);
      assert.deepEqual([node.requests(op).length, node.requests("C").length], [1, 1]);
      node.hook = () => false;
      (ACTIONS[ending] ?? ((request) => node.answer(request)))(node.requests(op)[0]);
      await sleep(1000);
      assert.deepEqual([node.requests(op).length, new Set(node.released)], [wanted, new Set([1])]);
    });
  }
}

for (const droppedAfterMs of [4900, 8000]) {
  simulated(`the retry time counts from the end of the acquire, after ${droppedAfterMs} ms`, PATIENT, async (client, node) => {
    node.hook = () => true;
    await abort((signal) => client.acquire("jobs", { signal }));
    await sleep(droppedAfterMs);
    assert.equal(withdrawals(node), 0);
    script(node, [], ["unavailable", "unavailable"]);
    ACTIONS.dropped(node.requests("A")[0]);
    await sleep(2000);
    assert.deepEqual(node.released, [FOUND]);
  });
}

simulated("a cleanup leaves a dead connection in time", {}, async (client, node) => {
  node.intercept("A");
  await abort((signal) => client.acquire("jobs", { signal }));
  await sleep(800); // past the acquire's ping
  node.intercept("R", ({ link }) => (link.muted = true));
  const start = performance.now();
  ACTIONS.granted(node.requests("A")[0]);
  await sleep(10_000);
  assert.deepEqual(node.requests("R").map(({ at }) => at - start < 4100), [true, true]);
});

// A firewall that loses its state silences both connections to a node at once.
for (const others of [1, 2]) { // either has the next turn
  simulated(`a cleanup leaves two dead connections in time, after ${others} acquires`, {}, async (client, node) => {
    await sleep(2000);
    for (let i = 0; i < others; i++) await client.acquire(`key/${i}`, { leaseMs: 3_600_000 });
    const lock = await client.acquire("jobs", { leaseMs: 1200, autoExtend: false });
    await sleep(1300); // past the acquires' pings
    const dead = new Set(node.requests("A").map(({ link }) => link));
    assert.equal(dead.size, 2);
    for (const link of dead) link.muted = true;
    await assert.rejects(lock.release(), { code: "LOST" }); // it releases in the background
    await sleep(6000);
    assert.ok(!dead.has(node.requests("R").at(-1).link), "the last release is on a new connection");
  });
}
