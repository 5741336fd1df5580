// Errors name the holder of a busy key, the cause of an outage, and the option that extends a lease.

import assert from "node:assert/strict";
import { networkTest } from "./network.js";
import { abort, NOWHERE, pack, simulated, sleep } from "./simulated.js";

const text = (value) => Buffer.concat([pack([2, Buffer.byteLength(value)]), Buffer.from(value)]);
const outage = (reason, inDoubt = 0) => Buffer.from([...NOWHERE, inDoubt, ...text(reason)]);
const failure = (client, options) => client.acquire("jobs", options).then(() => assert.fail("granted"), (error) => error);

for (const [waitMs, why] of [[0, "it is taken"], [2000, "not granted within 2000 ms"]]) {
  simulated(`a busy key, with a wait of ${waitMs}`, {}, async (client, node) => {
    for (const [fields, holder] of [[text("é\""), " (holder: \"é\\\"\")"], [text(""), ""], [pack(), ""], [pack([1, 0]), ""], [pack([2, 9]), ""]]) {
      node.intercept("A", (request) => request.reply("T", fields));
      const { code, message, cause } = await failure(client, { waitMs });
      assert.deepEqual([code, message, cause], ["NOT_ACQUIRED", `"jobs" not acquired: ${why}${holder}`, undefined]);
    }
  });

  simulated(`an outage has the latest reason, with a wait of ${waitMs}`, {}, async (client, node) => {
    for (const link of node.links) link.respond("M\0", 0, "", outage("an earlier reason"));
    for (const [fields, reason] of [[outage("no quorum"), "no quorum"], [outage("a full disk", 1), "a full disk"], [NOWHERE, "a standby"]]) {
      node.hook = (request) => {
        if ("AR".includes(request.op)) request.reply("M", fields);
        return "AR".includes(request.op);
      };
      assert.match((await failure(client, { waitMs })).message, new RegExp(`no active node: 127.0.0.1:7620: ${reason}$`));
    }
  });

  simulated(`a node that is unavailable, with a wait of ${waitMs}`, {}, async (client, node) => {
    node.intercept("A", (request) => request.reply("X", Buffer.concat([pack([2, 6]), text("n3 is away")])), Infinity);
    const error = await failure(client, { waitMs });
    const { code, cause } = waitMs ? error.cause : error;
    assert.deepEqual([code, cause.serverCode, cause.key], ["NO_ACTIVE", 6, "jobs"]);
    assert.match(error.message, /n3 is away/);
    await abort((signal) => client.acquire("jobs", { waitMs, signal }));
    setTimeout(() => client.close(), 100);
    assert.equal((await failure(client, { waitMs })).code, "CLOSED");
  });
}

simulated("a pause that outlasts the wait keeps the refusal", {}, async (client, node, block) => {
  node.intercept("A", (request) => {
    request.reply("X", Buffer.concat([pack([2, 6]), text("n3 is away")]));
    setTimeout(() => block(140), 1);
  }, Infinity);
  assert.match((await failure(client, { waitMs: 100 })).message, /n3 is away/);
});

simulated("a silent node", {}, async (client, node) => {
  node.intercept("A");
  assert.match((await failure(client, { waitMs: 1000 })).message, /within 1000 ms: no active node: n1: no response$/);
});

simulated("a pushed reason counts until the node serves", {}, async (client, node) => {
  node.hook = ({ op }) => op === "R";
  for (const link of node.links) link.respond("M\0", 0, "", outage("no quorum"));
  await sleep(10);
  await assert.rejects(client.release("jobs", 1), /no quorum$/);
  node.hook = ({ op, key }) => op === "R" && key === "jobs";
  const lock = await client.acquire("jobs");
  await assert.rejects(lock.release(), /has not answered$/);
});

for (const autoExtend of [false, true]) {
  for (const push of ["", "X", "F"]) {
    simulated(`only an expiry without autoExtend gets the advice: ${autoExtend} ${push}`, {}, async (client, node) => {
      const lock = await client.acquire("jobs", { leaseMs: 3000, autoExtend });
      node.intercept("E", undefined, Infinity);
      if (push) node.links[0].pushLoss(1, push);
      await sleep(4000);
      assert.equal(lock.signal.reason.message.includes("use autoExtend: true"), !autoExtend && push !== "F");
    });
  }
}

networkTest("a discovered node gives its reason", async (network) => {
  const [standby, target] = network.cluster("ours", "ours");
  const lock = await network.start("n1.test").acquire("jobs");
  standby.redirect = "";
  target.intercept("R", (request) => request.reply("M", outage("no quorum")), Infinity);
  await assert.rejects(lock.release(), /n2.test:7620: no quorum/);
});

networkTest("a standalone node is refused if a cluster leads to it", async (network) => {
  const [standby] = network.cluster("ours", "");
  await assert.rejects(network.start("n1.test").tryAcquire("a"), /standalone/);
  await assert.rejects(network.start("n1.test", "n2.test").tryAcquire("b"), /node n2 has no peers/);
  standby.cluster = "";
  assert.ok(await network.start("n1.test").tryAcquire("c"));
});
