// "holdfast/testing" under node:test. tools/testing.test.js runs it under Jest and Vitest.

import assert from "node:assert/strict";
import { once } from "node:events";
import { rmSync } from "node:fs";
import net from "node:net";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { runtime } from "../src/runtime.js";
import { startServer } from "../src/testing.js";
import { until } from "./nodes.js";
import { Project, ROOT } from "./project.js";

const KEY = "customers/a+b &é%";
const HOLDFASTD = process.env.HOLDFASTD || join(ROOT, "bin/holdfastd");
Object.assign(process.env, { HOLDFASTD, HOLDFAST_TLS: "true", HOLDFAST_MAX_LEASE: "1ms" }); // only the first may count

async function start(t) {
  const server = await startServer();
  t.after(() => server.close());
  return server;
}

/** Runs a CommonJS program. It settles only when the server has exited too, because that keeps stderr open. */
function run(t, use, variables) {
  const project = new Project(t, { "main.cjs": `require("holdfast/testing").startServer().then(${use});` });
  return project.run([process.execPath, "main.cjs"], variables);
}

test("expire passes the key to the waiter", async (t) => {
  const server = await start(t);
  const first = await server.client({ owner: "a &é" }).acquire(KEY, { leaseMs: 60_000, autoExtend: true });
  assert.deepEqual(await server.holders(KEY), [{ owner: "a &é", token: first.token }]);
  const second = server.client({ owner: "b" }).acquire(KEY);
  await server.waitQueued(KEY, 1);
  await Promise.all([once(first.signal, "abort"), server.expire(KEY)]);
  assert.equal(first.signal.reason.reason, "expired");
  assert.deepEqual(await server.holders(KEY), [{ owner: "b", token: (await second).token }]);
});

test("an outage", async (t) => {
  const server = await start(t);
  await server.client().withLock(KEY, async () => {
    await server.startOutage();
    const client = server.client();
    await assert.rejects(client.tryAcquire("other"), { code: "NO_ACTIVE" });
    assert.equal((await server.holders(KEY)).length, 1);
    await server.client().close();
    await server.endOutage();
    assert.ok(await client.tryAcquire("other"));
  });
  assert.deepEqual(await server.holders(KEY), []);
});

test("endOutage gives up on a client that cannot connect", { timeout: 20_000 }, async (t) => {
  const server = await start(t);
  server.client({ tls: true });
  const { startTimer } = runtime;
  t.mock.method(runtime, "startTimer", (ring, ms, ref) => startTimer(ring, ms === 30_000 ? 1 : ms, ref));
  await assert.rejects(server.endOutage(), /not reconnected/);
});

test("several holders and waiters", async (t) => {
  const server = await start(t);
  const acquire = async (owner) => ({ owner, token: (await server.client({ owner }).acquire(KEY, { slots: 3 })).token });
  const holders = [await acquire("a"), await acquire(""), await acquire("c")];
  assert.deepEqual(await Promise.all([server.holders(KEY), server.holders("other")]), [holders, []]);
  const waiters = Promise.all([acquire("next"), acquire("next")]);
  await server.waitQueued(KEY, 2);
  await server.waitQueued(KEY, 1, { timeoutMs: 0 });
  await assert.rejects(server.waitQueued(KEY, 3, { timeoutMs: 0 }), /2 callers wait/);
  await server.expire(KEY);
  assert.deepEqual(await server.holders(KEY), (await waiters).sort((a, b) => a.token - b.token));
});

test("waitQueued keeps its timeout", async (t) => {
  const server = await start(t);
  const began = Math.floor(runtime.now());
  const { mock } = t.mock.method(runtime, "startTimer");
  const pauses = () => mock.calls.filter(({ arguments: [, ms, keepsAlive] }) => ms === 5 && keepsAlive).length; // not a client's timers
  t.mock.method(runtime, "now", () => began + 1000 * pauses());
  await assert.rejects(server.waitQueued(KEY, 1, { timeoutMs: 3000 }), /after 3000 ms/);
  assert.equal(pauses(), 3);
});

test("a client reconnects quickly, unless its options say otherwise", async (t) => {
  const server = await start(t);
  assert.throws(() => server.client({ reconnectMs: -1 }), /reconnectMs/);
  await server.startOutage();
  const { mock } = t.mock.method(net, "connect");
  server.client({ owner: "another option" });
  await until("more dials than the usual interval allows", () => mock.callCount() > 40);
});

test("endOutage waits for every open client", async (t) => {
  const server = await start(t);
  await server.startOutage();
  const [closed, ...clients] = [20, 20, 500].map((reconnectMs) => server.client({ reconnectMs }));
  await closed.close();
  await assert.rejects(clients[1].tryAcquire(KEY), { code: "NO_ACTIVE" });
  await server.endOutage();
  assert.deepEqual(clients.map((client) => client.status().active), ["test", "test"]);
});

test("close ends the outage, then closes every client, and then stops the server", async () => {
  const server = await startServer();
  await server.startOutage();
  const clients = [server.client(), server.client()];
  const close = clients[0].close.bind(clients[0]);
  clients[0].close = () => clients[0].ready({ signal: AbortSignal.timeout(20_000) }).finally(close);
  await server.close();
  for (const client of clients) await assert.rejects(client.tryAcquire(KEY), { code: "CLOSED" });
});

test("the program stays alive during each call", async (t) => {
  const use = `async (server) => {
    await server.waitQueued("k", 1, { timeoutMs: 100 }).catch(() => {});
    await server.close();
    console.log("closed");
  }`;
  assert.equal(await run(t, use, { HOLDFASTD }), "closed");
});

test("servers share nothing", async (t) => {
  const servers = await Promise.all([start(t), start(t), start(t)]);
  for (const server of servers) assert.ok(await server.client().tryAcquire(KEY));
});

test("errors", async (t) => {
  const server = await start(t);
  await assert.rejects(server.expire(KEY), /nobody holds/);
  await assert.rejects(server.waitQueued(KEY), TypeError);
  await assert.rejects(server.waitQueued(KEY, 1, { timeoutMs: 10 }), /0 callers wait/);
  const client = server.client();
  await server.close();
  await assert.rejects(client.acquire(KEY), { code: "CLOSED" });
  await assert.rejects(server.holders(KEY), /has stopped/);
});

test("a server from PATH that is never closed ends with the program", async (t) => {
  const use = `(server) => console.log(server.client() instanceof require("holdfast").Client)`;
  assert.equal(await run(t, use, { HOLDFASTD: "", PATH: dirname(HOLDFASTD) }), "true");
});

for (const file of ["src/testing.js", "testing.cjs"]) {
  for (const [where, directory, cwd] of [["beside the client", "", "/"], ["above the working directory", "app", "app/node_modules"]]) {
    test(`${file} prefers HOLDFASTD, and then a package ${where}, to PATH`, async (t) => {
      const main = `process.chdir("${cwd}"); import("./node_modules/holdfast/${file}").then((kit) => kit.startServer());`;
      const project = new Project(t, { "main.cjs": main });
      project.addServer(process.execPath, directory); // not a server, so the error shows that it was chosen
      const command = [process.execPath, "main.cjs"];
      await project.run(command, { HOLDFASTD });
      await assert.rejects(project.run(command, { HOLDFASTD: "", PATH: dirname(HOLDFASTD) }), /node_modules\S+holdfastd did not start/);
    });
  }
}

test("a killed run leaves no process", { timeout: 30_000 }, async (t) => {
  await assert.rejects(run(t, `() => process.stdout.write("started", () => process.kill(process.pid, "SIGKILL"))`), /started/);
});

test("a missing or wrong program", async (t) => {
  for (const program of ["", process.execPath]) {
    await assert.rejects(run(t, "", { HOLDFASTD: program, PATH: ROOT }), /make install.*HOLDFASTD/);
  }
});

test("the client does not import it", async (t) => {
  const project = new Project(t, { "main.cjs": `import("holdfast").then(() => console.log(Object.keys(require("holdfast")).join()));` });
  for (const file of ["src/testing.js", "testing.cjs"]) rmSync(join(project.path, "node_modules/holdfast", file));
  assert.equal(await project.run([process.execPath, "main.cjs"]), "Client,HoldfastError,Lock,tryWithLock");
});
