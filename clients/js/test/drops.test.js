// When dropped connections make a try give up.

import assert from "node:assert/strict";
import { simulated } from "./simulated.js";

const TRY = { waitMs: 0 };

for (const waitedMs of [1, 60_000]) {
  // The connections of a crashed node end one after the other, so the repeat is lost too. The try survives that, and
  // another drop.
  simulated(`one crash after ${waitedMs} ms counts as one drop`, {}, async (client, node) => {
    const delays = [waitedMs, 100, 100];
    node.intercept("A", ({ link }) => setTimeout(() => link.destroy(), delays.shift()), delays.length);
    assert.ok((await client.acquire("jobs", TRY)).held);
  });
}

simulated("a try gives up in a crash loop", {}, async (client, node) => {
  node.intercept("A", () => node.links.forEach((link) => link.destroy()), 100);
  await assert.rejects(client.acquire("jobs", TRY), { code: "NO_ACTIVE" });
  assert.equal(node.requests("A").length, 3);
});

simulated("a try gives up if the connections end in turn", { reconnectMs: 10 }, async (client, node) => {
  node.intercept("A", ({ link }) => setTimeout(() => link.destroy(), 100), 100);
  const began = performance.now();
  await assert.rejects(client.acquire("jobs", TRY), { code: "NO_ACTIVE" });
  assert.ok(performance.now() - began < 700);
});

// The welcome is slow, so each try uses a connection that was open at the previous drop. Every second one was opened after
// the last drop that counted.
simulated("a try gives up if the connections overlap", { reconnectMs: 10 }, async (client, node) => {
  node.hook = (request) => {
    if (request.op === "H") return setTimeout(() => node.answer(request), 50);
    return request.op === "A" && node.requests("A").length < 20 && setTimeout(() => request.link.destroy(), 100);
  };
  await assert.rejects(client.acquire("jobs", TRY), { code: "NO_ACTIVE" });
  assert.equal(node.requests("A").length, 5);
});

// Each crash ends both connections, one after the other, and the node is back only after that.
simulated("each crash counts as one drop", { reconnectMs: 10 }, async (client, node) => {
  const hellos = [];
  const cut = (link, last) => {
    link.destroy();
    if (last) setTimeout(() => hellos.splice(0).forEach((hello) => node.answer(hello)), 50);
  };
  node.hook = (request) => {
    if (request.op === "H") return hellos.push(request);
    const tries = node.requests("A").length;
    return request.op === "A" && tries <= 4 && setTimeout(() => cut(request.link, tries % 2 === 0), 100);
  };
  assert.ok((await client.acquire("jobs", TRY)).held);
});
