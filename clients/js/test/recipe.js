// Tests the setup files in examples/testing/node, on an application that creates its client at import.

import assert from "node:assert/strict";
import { cpSync } from "node:fs";
import { join } from "node:path";
import { Node } from "./nodes.js";
import { Project, ROOT } from "./project.js";

const HOLDFASTD = process.env.HOLDFASTD || join(ROOT, "bin/holdfastd");

const TEST = `
  test("the lock is on the test server", async () => {
    const lock = await client.acquire("job", { owner: "app", leaseMs: 600_000 });
    assert.equal((await holdfastServer.holders("job"))[0].owner, "app");
    await holdfastServer.expire("job");
    await assert.rejects(lock.release(), { code: "LOST" });
  });`;

export const IMPORTING_TEST = `import assert from "node:assert"; import "holdfast/testing"; import { client } from "./app.mjs"; ${TEST}`;
export const REQUIRING_TEST = `const assert = require("node:assert"); const { client } = require("./app.cjs"); ${TEST}`;

/**
 * Creates the application, and a node that the developer's environment names.
 *
 * @param {import("node:test").TestContext} t
 * @param {Record<string, string>} files
 */
export async function createApplication(t, files) {
  const node = await new Node({ HOLDFAST_AUTH_TOKEN: "the-developers-auth-token" }).start();
  t.after(() => node.stop("SIGKILL"));
  const project = new Project(t, {
    "app.mjs": `import { Client } from "holdfast"; export const client = Client.fromEnv();`,
    "app.cjs": `exports.client = require("holdfast").Client.fromEnv();`,
    ...files,
  });
  cpSync(join(ROOT, "examples/testing/node"), project.path, { recursive: true });
  return { node, project, env: { HOLDFASTD, HOLDFAST_ADDRS: node.address, HOLDFAST_AUTH_TOKEN: "the-developers-auth-token" } };
}

/**
 * Checks that the application's tests pass, although the environment has settings that a test server cannot satisfy.
 *
 * @param {import("node:test").TestContext} t
 * @param {Record<string, string>} files
 * @param {string[]} args of node
 */
export async function assertIsolated(t, files, args) {
  const { node, project, env } = await createApplication(t, files);
  await project.run([process.execPath, ...args], { ...env, HOLDFAST_TLS: "true", HOLDFAST_TLS_CA: "missing.crt" });
  assert.deepEqual((await node.lock("job")).holders, []);
}
