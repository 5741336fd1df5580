// A client from fromEnv reads its token file again, and so survives a rotation.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { withEnv } from "../src/env.js";
import { Client } from "../src/index.js";
import { readClientOptions } from "../src/options.js";
import { newHost, Node, until } from "./nodes.js";

/** @typedef {import("node:test").TestContext} TestContext */

const [OLD, NEW] = ["the-old-token", "the-new-token"];

/**
 * Creates a file that holds the old token.
 *
 * @param {TestContext} t
 * @returns {string} its path
 */
function tokenFile(t) {
  const folder = mkdtempSync(join(tmpdir(), "holdfast-rotation-"));
  t.after(() => rmSync(folder, { recursive: true }));
  writeFileSync(join(folder, "token"), OLD);
  return join(folder, "token");
}

/**
 * @param {TestContext} t
 * @param {Node} node
 * @param {string} file
 * @returns {Client}
 */
function connect(t, node, file) {
  process.env.HOLDFAST_AUTH_TOKEN_FILE = file;
  const client = Client.fromEnv({ addresses: node.address });
  t.after(() => client.close());
  return client;
}

/**
 * Starts a node with a tokens file, and a client of it.
 *
 * @param {TestContext} t
 */
async function start(t) {
  const [file, tokens] = [tokenFile(t), tokenFile(t)];
  /** @param {string} token */
  const line = (token) => JSON.stringify({ name: "ci", scopes: ["lock", "read"], sha256: createHash("sha256").update(token).digest("hex") });
  writeFileSync(tokens, line(OLD));
  const node = await new Node({ HOLDFAST_TOKENS_FILE: tokens, HOLDFAST_REATTACH_GRACE: "30s", HOLDFAST_OWNER_ONLY: "true" }).start();
  t.after(() => node.stop("SIGKILL"));
  /** @param {string} token */
  const queue = async (token) => {
    const response = await fetch(`http://${node.http}/v1/lock?key=queue`, { headers: { authorization: `Bearer ${token}` } });
    return { ok: response.ok, waiters: (await response.json()).waiters_total };
  };
  return {
    file,
    client: connect(t, node, file),
    /** @param {number} count */
    waiting: (count) => until(`${count} waiters`, async () => (await queue(OLD)).waiters === count),
    /** @param {string[]} accepted the new token, with or without the old one */
    async accept(...accepted) {
      writeFileSync(tokens, accepted.map(line).join("\n"));
      node.signal("SIGHUP");
      await until("the reload", async () => (await queue(NEW)).ok && (await queue(OLD)).ok === accepted.includes(OLD));
    },
  };
}

test("holders, leaders, followers and waiters survive a rotation", async (t) => {
  const { file, client, waiting, accept } = await start(t);
  const bound = await client.acquire("queue", { bound: true, leaseMs: 60_000 });
  const leader = await new Promise((resolve, reject) => {
    client.lead("leader", { leaseMs: 15_000 }, (lock) => new Promise(() => resolve(lock))).catch(reject);
  });
  const follower = client.follow("followed");
  await follower.next();
  const pending = [follower.next()];
  /** @type {number[]} */
  const order = [];
  for (let position = 0; position < 4; position++) {
    pending.push(client.withLock("queue", () => order.push(position)));
    await waiting(position + 1);
  }

  await accept(OLD, NEW);
  writeFileSync(file, NEW);
  await accept(NEW);

  const ends = performance.now() + leader.remainingMs;
  await until("an automatic extension", () => leader.held && performance.now() + leader.remainingMs > ends + 1000);
  await client.acquire("followed");
  await bound.release();
  const [followed] = await Promise.all(pending);
  assert.equal(followed.value.total, 1);
  assert.deepEqual(order, [0, 1, 2, 3]);
});

test("a revoked token ends a wait", async (t) => {
  const { client, waiting, accept } = await start(t);
  await client.acquire("queue", { leaseMs: 60_000 });
  const refused = assert.rejects(client.acquire("queue", { waitMs: 30_000 }), { code: "UNAUTHORIZED" });
  await waiting(1);
  await accept(NEW);
  await refused;
});

test("the single token is replaced before a restart", async (t) => {
  const file = tokenFile(t);
  const host = newHost();
  const node = await new Node({ HOLDFAST_AUTH_TOKEN_FILE: file, HOLDFAST_NATIVE_ADDR: `${host}:7620`, HOLDFAST_HTTP_ADDR: `${host}:7621` }).start();
  t.after(() => node.stop("SIGKILL"));
  const client = connect(t, node, file);
  await client.ready();
  writeFileSync(file, NEW);
  await node.stop();
  await node.start();
  await client.withLock("k", { waitMs: 30_000 }, () => {});
});

test("an unusable file keeps the last token", (t) => {
  const file = tokenFile(t);
  const { addresses, ...options } = withEnv({ HOLDFAST_AUTH_TOKEN_FILE: file }, { addresses: "n1" });
  const { authToken } = readClientOptions(addresses, options);
  for (const content of [NEW, "\n", "x".repeat(4097)]) {
    writeFileSync(file, content);
    assert.equal(authToken(), NEW);
  }
  rmSync(file);
  assert.equal(authToken(), NEW);
  execFileSync("mkfifo", [file]);
  assert.equal(authToken(), NEW);
});
