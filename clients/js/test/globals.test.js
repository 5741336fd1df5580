// The client in a process whose timers and clocks are fake, and in other places from which a program can call it.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, before, test } from "node:test";
import { runInNewContext } from "node:vm";
import { Client } from "../src/index.js";
import { Node } from "./nodes.js";
import { Project } from "./project.js";

const node = new Node();

before(() => node.start());
after(() => node.stop("SIGKILL"));

function run(t, main, ...flags) {
  const files = { "main.cjs": main, "faked.cjs": readFileSync(new URL("faked.cjs", import.meta.url)) };
  return new Project(t, files).run([process.execPath, ...flags, "main.cjs"], { ADDRESS: node.address });
}

const FAKES = {
  "stopped globals": `require("./faked.cjs").stopGlobals`,
  "the mock timers of node:test": `() => {
    const { timers } = require("node:test").mock;
    timers.enable();
    return () => timers.reset();
  }`,
};

for (const [name, fake] of Object.entries(FAKES)) {
  for (const when of ["load", "create", "use"]) {
    test(`${name}, installed before the step "${when}"`, async (t) => {
      const main = `require("./faked.cjs").useWithFakeTimers("${when}", ${fake}, () => require("holdfast")).then(() => console.log("done"))`;
      assert.equal(await run(t, main), "done");
    });
  }
}

test("a client that was loaded under fake timers reconnects, and lets the process end", async (t) => {
  const main = `
    ${FAKES["stopped globals"]}();
    const net = require("node:net");
    const { connect } = net;
    let failures = 2;
    net.connect = (options) => (failures-- > 0 ? connect(options).destroy() : connect(options));
    const client = new (require("holdfast").Client)(process.env.ADDRESS, { reconnectMs: 10, patience: true });
    client.withLock("reconnected", () => console.log("granted"));`;
  assert.equal(await run(t, main), "granted");
});

test("a wrapper around the real timers lets the process end", async (t) => {
  const main = `
    const timers = require("node:timers");
    for (const [name, real] of Object.entries(timers)) if (/^(set|clear)/.test(name)) timers[name] = (...given) => real(...given);
    new (require("holdfast").Client)(process.env.ADDRESS).withLock("wrapped", () => console.log("granted"));`;
  assert.equal(await run(t, main), "granted");
});

test("a ticket and a signal may come from another realm", async (t) => {
  const client = new Client(node.address);
  t.after(() => client.close());
  const ticket = runInNewContext("new Uint8Array(16).fill(1)");
  const signal = AbortSignal.abort("stop");
  const real = Object.getOwnPropertyDescriptor(globalThis, "AbortSignal");
  Object.defineProperty(globalThis, "AbortSignal", { value: class {} });
  t.after(() => Object.defineProperty(globalThis, "AbortSignal", real));
  await assert.rejects(client.acquire("realm", { signal }), (reason) => reason === "stop");
  await client.withLock("realm", { ticket }, () => {});
  for (const options of [{ signal: new AbortController() }, { signal: null }, { ticket: new Uint16Array(16).fill(1) }]) {
    await assert.rejects(client.acquire("realm", options), { code: "INVALID_ARGUMENT" });
  }
});

test("what a listener throws is an uncaught exception, and the client goes on", async (t) => {
  const main = `
    process.once("uncaughtException", (error, origin) => console.log(origin));
    const client = new (require("holdfast").Client)(process.env.ADDRESS);
    client.once("connect", () => { throw new Error("a listener"); });
    client.withLock("listener", () => {}).then(() => console.log("granted"));`;
  assert.deepEqual((await run(t, main)).split("\n").sort(), ["granted", "uncaughtException"]);
});

const CALLERS = {
  "a beforeExit handler": `process.once("beforeExit", use)`,
  "a worker thread": `
    const { isMainThread, Worker } = require("node:worker_threads");
    if (isMainThread) new Worker(__filename);
    else use();`,
  "a finalizer": `
    const collecting = setInterval(gc, 1);
    globalThis.registry = new FinalizationRegistry(() => use(clearInterval(collecting)));
    registry.register({});`,
};

for (const [name, caller] of Object.entries(CALLERS)) {
  test(`called from ${name}`, async (t) => {
    const main = `
      const client = new (require("holdfast").Client)(process.env.ADDRESS);
      const use = () => client.withLock("caller", () => {}).then(() => client.close()).then(() => console.log("done"));
      ${caller}`;
    assert.equal(await run(t, main, "--expose-gc"), "done");
  });
}
