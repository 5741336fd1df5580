// The option holdAtLeastMs of tryWithLock.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Client, tryWithLock } from "../src/index.js";
import { AT_LEAST } from "../src/wire.js";
import { Node } from "./nodes.js";
import { Project } from "./project.js";
import { abort, assertAbout, LOSSY, simulated, sleep } from "./simulated.js";

const OPTIONS = { leaseMs: 3000, holdAtLeastMs: 20_000 };

process.emitWarning = () => {};

/** Replays the node's requests. Returns when the key would be freed after each, counted from the grant. */
function deadlines(node) {
  const [grant] = node.requests("A");
  let deadline = grant.leaseMs;
  return node.requests("ER").map((request) => {
    const requested = request.at - grant.at + (request.op === "E" ? request.leaseMs || 30_000 : 0);
    deadline = request.options === AT_LEAST ? Math.max(deadline, requested) : requested;
    return deadline;
  });
}

for (const [name, freedAt, work, options] of [
  ["quick work", 20_000, () => sleep(1000)],
  ["a longer lease", 20_000, () => sleep(1000), { leaseMs: 60_000 }],
  ["an equal maximum hold", 20_000, () => sleep(1000), { maxHoldMs: 20_000 }],
  ["automatic extensions", 20_000, () => sleep(19_500)],
  ["longer work", 40_000, () => sleep(40_000)],
  ["a shorter extension", 20_000, ({ lock }) => lock.extend(500).then(() => sleep(19_000))],
  ["an extension by the default lease", 60_000, ({ lock }) => lock.extend(), { holdAtLeastMs: 60_000 }],
  ["an extension by token", 20_000, ({ client }) => client.extend("jobs", 1, 500)],
  ["an extension by token after the call", 20_000, ({ client }) => void setTimeout(() => client.extend("jobs", 1, 500), 100)],
  ["closing the client", 20_000, ({ client }) => client.close()],
  ["dropped connections after the call", 20_000, ({ node }) => void setTimeout(() => node.links.forEach((link) => link.destroy()), 100)],
  ["a refused release", 20_000, ({ node }) => node.intercept("E", (request) => request.refuse(3))],
  ["a background release", 20_000, ({ node, lock }) => {
    node.delay("E", 100);
    node.links[0].pushLoss(1, "S");
    return lock.extend(500);
  }],
  ["the work's release", 0, ({ lock }) => lock.release()],
  ["the work's delayed release", 5000, ({ lock }) => lock.release({ afterMs: 5000 })],
  ["the work's delay above the maximum lease", 20_000, ({ node, lock }) => {
    node.intercept("E", (request) => request.refuse(4));
    return assert.rejects(lock.release({ afterMs: 1e9 }));
  }],
]) {
  simulated(`${name}: the key is freed after ${freedAt} ms`, { features: LOSSY }, async (client, node) => {
    const all = { ...OPTIONS, ...options };
    await tryWithLock(client, "jobs", all, (lock) => {
      assert.ok(deadlines(node)[0] >= all.holdAtLeastMs);
      return work({ client, node, lock });
    });
    await sleep(10_000);
    assertAbout(deadlines(node).at(-1), freedAt);
    assert.ok(Math.min(...deadlines(node)) >= Math.min(freedAt, all.holdAtLeastMs), "a crash could have freed it sooner");
  });
}

simulated("it counts from the grant", {}, async (client, node) => {
  node.delay("A", 500);
  await tryWithLock(client, "jobs", { ...OPTIONS, waitMs: 1000 }, () => {});
  assertAbout(deadlines(node).at(-1), 20_500);
});

for (const holdAtLeastMs of [1, 20_000]) {
  simulated(`after ${holdAtLeastMs} ms, extensions use the lease`, {}, async (client, node) => {
    node.hook = (request) => request.op !== "E" && setTimeout(() => node.answer(request), 1100); // renewal is due at the grant
    const { outcome } = await tryWithLock(client, "jobs", { ...OPTIONS, holdAtLeastMs }, () => sleep(30_000));
    assert.deepEqual([outcome, node.requests("E").at(-1).leaseMs], ["done", 3000]);
  });
}

simulated("an abort during the work keeps it", {}, async (client, node) => {
  await abort((signal) => tryWithLock(client, "jobs", { ...OPTIONS, signal }, () => sleep(200).then(() => signal.throwIfAborted())));
  assertAbout(deadlines(node).at(-1), 20_000);
});

for (const [name, afterMs, check] of [
  ["times out", 5000, async (call) => assert.equal((await call()).outcome, "unavailable")],
  ["is aborted", 100, abort],
  ["ends with the client", 100, (call, client) => {
    setTimeout(() => client.close(), 100);
    return assert.rejects(call(), { code: "CLOSED" });
  }],
]) {
  simulated(`the key is released if the first extension ${name}`, {}, async (client, node) => {
    node.intercept("E", undefined, Infinity);
    await check((signal) => tryWithLock(client, "jobs", { holdAtLeastMs: 60_000, signal }, assert.fail), client);
    await sleep(10);
    assertAbout(deadlines(node).at(-1), afterMs);
  });
}

test("on a real node", async (t) => {
  const node = await new Node({ HOLDFAST_MAX_LEASE: "10m" }).start();
  const hosts = Array.from({ length: 3 }, () => new Client(node.address));
  const [first, ...others] = hosts;
  const options = { holdAtLeastMs: 600_000 };
  try {
    await t.test("a job that throws on the first of three hosts is not repeated", async () => {
      await assert.rejects(tryWithLock(first, "throws", options, () => Promise.reject(new Error("failed"))), { message: "failed" });
      for (const host of others) assert.equal((await tryWithLock(host, "throws", options, assert.fail)).outcome, "busy");
    });

    await t.test("above the maximum lease, the work does not run and the key is free", async () => {
      await assert.rejects(tryWithLock(first, "long", { holdAtLeastMs: 600_001 }, assert.fail), { serverCode: 4 });
      assert.equal((await first.holders("long")).total, 0);
    });

    await t.test("a crash after several extensions", async (t) => {
      const project = new Project(t, { "main.mjs": `
        import { Client, tryWithLock } from "holdfast";
        await tryWithLock(new Client(process.argv[2]), "crash", { holdAtLeastMs: 600_000 }, async (lock) => {
          for (const leaseMs of [5000, 4000, 3000]) await lock.extend(leaseMs);
          await new Promise((resolve) => setTimeout(resolve, 50).unref()); // only the call keeps the process alive
          process.stdout.write("crashing", () => process.kill(process.pid, "SIGKILL"));
          await new Promise(() => {});
        });` });
      await assert.rejects(project.run([process.execPath, "main.mjs", node.address]), /crashing/);
      assert.ok((await first.holders("crash"))[0].remainingMs > 500_000);
    });
  } finally {
    await Promise.all(hosts.map((host) => host.close()));
    await node.stop("SIGKILL");
  }
});
