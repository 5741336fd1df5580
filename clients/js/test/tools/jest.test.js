// The client under Jest: in both environments, and with both kinds of fake timers.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { Node } from "../nodes.js";
import { needs, Project, tool } from "../project.js";

const TESTS = `
  const { useWithFakeTimers } = require("./faked.cjs");
  for (const legacyFakeTimers of [false, true]) {
    for (const when of ["load", "create", "use"]) {
      test(\`legacy: \${legacyFakeTimers}, installed before the step "\${when}"\`, () => {
        jest.useRealTimers().resetModules();
        const fake = () => {
          jest.useFakeTimers({ legacyFakeTimers });
          return () => jest.useRealTimers();
        };
        return useWithFakeTimers(when, fake, () => require("holdfast"));
      });
    }
  }`;

test("Jest's fake timers, in the environments node and jsdom", needs("TEST_JS_TOOLS"), async (t) => {
  const node = await new Node().start();
  t.after(() => node.stop("SIGKILL"));
  const project = new Project(t, {
    "faked.cjs": readFileSync(new URL("../faked.cjs", import.meta.url)),
    "node.test.js": TESTS,
    "jsdom.test.js": `/** @jest-environment ${tool("jest-environment-jsdom")} */ ${TESTS}`,
  });
  const flags = ["--runInBand", "--transform={}", "--cacheDirectory=cache", "--testTimeout=30000"];
  await project.run([process.execPath, tool("jest/bin/jest.js"), ...flags], { ADDRESS: node.address });
});

const CLOSING = `
  require("holdfast");
  test("closes its clients", async () => {
    jest.resetModules();
    const { Client } = require("holdfast");
    await new Client(process.env.ADDRESS).close();
    const client = new Client(process.env.ADDRESS);
    await client.withLock("released", { autoExtend: true, bound: true }, () => {});
    await client.acquire("held", { autoExtend: true });
    const waiting = client.acquire("held").catch(() => {});
    await client.holders("held");
    await client.close();
    await waiting;
  });`;

test("Jest finds no open handle after close", needs("TEST_JS_TOOLS"), async (t) => {
  const node = await new Node().start();
  t.after(() => node.stop("SIGKILL"));
  const project = new Project(t, { "closing.test.js": CLOSING });
  const flags = ["--detectOpenHandles", "--json", "--transform={}", "--cacheDirectory=cache", "--testTimeout=30000"];
  const report = await project.run([process.execPath, tool("jest/bin/jest.js"), ...flags], { ADDRESS: node.address });
  assert.deepEqual(JSON.parse(report).openHandles, []);
});
