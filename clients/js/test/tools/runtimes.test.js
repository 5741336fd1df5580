// Bun and Deno have their own implementations of Node's modules.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { hostname } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { checkCertificates } from "../certificates.js";
import { Node } from "../nodes.js";
import { needs, Project } from "../project.js";
import { checkRenewal } from "../renewal.js";

const FAKED = `
  const { stopGlobals, useWithFakeTimers } = require("./faked.cjs");
  useWithFakeTimers("use", stopGlobals, () => require("holdfast")).then(() => console.log("done"));`;

const WITH_TLS = `
  import { Client } from "holdfast";
  const client = new Client(process.env.ADDRESS, { tls: true, reconnectMs: 50 });
  await client.acquire("k").catch((error) => console.log(error.message));
  await client.close();`;

for (const [name, variable, ...args] of [["Bun", "TEST_BUN"], ["Deno", "TEST_DENO", "run", "--no-prompt", "--allow-net", "--allow-read", "--allow-env=ADDRESS"]]) {
  const command = [process.env[variable], ...args];

  test(`certificates on ${name}`, needs(variable), (t) => checkCertificates(t, command));

  test(`a renewed certificate on ${name}`, needs(variable), (t) => checkRenewal(t, command.map((arg) => arg.replace("=ADDRESS", ""))));

  test(`a node without TLS on ${name}`, needs(variable), async (t) => {
    const node = await new Node().start();
    t.after(() => node.stop("SIGKILL"));
    const project = new Project(t, { "main.mjs": WITH_TLS });
    assert.match(await project.run([...command, "main.mjs"], { ADDRESS: node.address }), /does not speak TLS/);
  });

  test(`stopped globals on ${name}`, needs(variable), async (t) => {
    const node = await new Node().start();
    t.after(() => node.stop("SIGKILL"));
    const project = new Project(t, { "main.cjs": FAKED, "faked.cjs": readFileSync(new URL("../faked.cjs", import.meta.url)) });
    assert.equal(await project.run([...command, "main.cjs"], { ADDRESS: node.address }), "done");
  });
}

const OWNER = `
  import { Client } from "holdfast";
  const client = Client.fromEnv();
  console.log(await client.withLock("k", async () => (await client.holders("k"))[0].owner));
  await client.close();`;

test("Deno needs no --allow-sys, and does not ask for it", needs("TEST_DENO"), async (t) => {
  const node = await new Node().start();
  t.after(() => node.stop("SIGKILL"));
  const project = new Project(t, { "main.mjs": OWNER });
  /** @param {string[]} flags */
  const run = (...flags) => project.run([process.env.TEST_DENO, "run", "--allow-net", "--allow-env", ...flags, "main.mjs"], {
    HOLDFAST_ADDRS: node.address, DENO_AUDIT_PERMISSIONS: "audit",
  });
  assert.match(await run(), /^unknown\/main\.mjs:\d+$/);
  assert.doesNotMatch(readFileSync(join(project.path, "audit"), "utf8"), /"sys"/); // in a terminal, each use is a prompt
  assert.ok((await run("--allow-sys=hostname")).startsWith(`${hostname()}/main.mjs:`));
});
