// What whole programs rely on: names with several addresses, a prompt exit, several keys at once.

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { after, before, test } from "node:test";
import { promisify } from "node:util";
import { Client } from "../src/index.js";
import { Node, until } from "./nodes.js";

const node = new Node();
let client;
let port;

before(async () => {
  await node.start();
  client = new Client(node.address);
  port = Number(node.address.split(":")[1]);
});
after(async () => {
  await client.close();
  await node.stop("SIGKILL");
});

const free = (key) => until(`${key} to be free`, async () => (await node.lock(key)).state === "free");

/** Runs a program that never closes its client, whose one name resolves to `first` and to the node. */
async function lockThroughName(first) {
  const script = `
    import dns from "node:dns";
    import { Client } from "${new URL("../src/index.js", import.meta.url)}";
    const found = ["${first}", "127.0.0.1"].map((address) => ({ address, family: 4 }));
    dns.lookup = (host, options, done) => setImmediate(done, null, found);
    await new Client("locks.test:${port}", { reconnectMs: 1000 }).withLock("name", async () => {
      await new Promise((resolve) => setTimeout(resolve, 100));
      console.log("granted");
    });`;
  const { stdout } = await promisify(execFile)(process.execPath, ["--input-type=module", "-e", script], { timeout: 30_000 });
  assert.equal(stdout, "granted\n");
}

test("a name whose first address refuses", () => lockThroughName("127.0.0.2"));

for (const [what, accepted] of [["never responds", (socket) => socket.resume()], ["hangs up", (socket) => socket.destroy()]]) {
  test(`a name whose first address ${what}`, async () => {
    const first = createServer((socket) => accepted(socket.on("error", () => {}))).listen(port, "127.0.0.3");
    await once(first, "listening");
    await lockThroughName("127.0.0.3").finally(() => first.close());
  });
}

test("a name whose first address drops packets", async () => {
  const script = `net.createServer().listen({ host: "127.0.0.4", port: ${port}, backlog: 1 }, () => {
    console.log("listening");
    process.kill(process.pid, "SIGSTOP");
  })`;
  const stopped = spawn(process.execPath, ["-e", script]);
  await once(stopped.stdout, "data");
  const backlog = [1, 2, 3].map(() => connect(port, "127.0.0.4").on("error", () => {}));
  await lockThroughName("127.0.0.4").finally(() => {
    stopped.kill("SIGKILL");
    for (const socket of backlog) socket.destroy();
  });
});

test("acquireAll: opposite orders do not deadlock", async () => {
  await Promise.all([["a", "b", "c"], ["c", "b", "a"], ["b", "a"]].map(async (keys) => {
    for (let i = 0; i < 20; i++) {
      const locks = await client.acquireAll(keys, { waitMs: 20_000 });
      assert.deepEqual(locks.map(({ key, held }) => held && key), keys);
      await locks.release();
    }
  }));
});

test("acquireAll: in the order of UTF-8 bytes, and all or none", async () => {
  const [first, last] = ["\uFF5E", "\u{1F512}"];
  const other = await client.acquire(last);
  const stop = new AbortController();
  const waiting = client.acquireAll([last, first], { leaseMs: 600_000, signal: stop.signal });
  await node.waiting(last, 1);
  assert.equal((await node.lock(first)).state, "held");
  stop.abort();
  await assert.rejects(waiting, { name: "AbortError" });
  await free(first);
  await assert.rejects(client.acquireAll([last, first], { leaseMs: 600_000, waitMs: 0 }), { code: "NOT_ACQUIRED" });
  await free(first);
  await other.release();
});

test("acquireAll: starts again if a key is lost while it waits", async () => {
  const other = await client.acquire("g");
  const waiting = client.acquireAll(["f", "g"], { onLost: assert.fail });
  await node.waiting("g", 1);
  const [{ token }] = (await node.lock("f")).holders;
  await Promise.all([once(client, "lost"), node.ask("/v1/admin/force-release", { key: "f", token, reason: "a test" })]);
  await other.release();
  const locks = await waiting;
  assert.ok(locks[0].token > token);
  await locks.release();
});

test("acquireAll: wrong arguments", async () => {
  for (const keys of ["ab", ["a", "a"], ["a", ""]]) await assert.rejects(client.acquireAll(keys), { code: "INVALID_ARGUMENT" });
});
