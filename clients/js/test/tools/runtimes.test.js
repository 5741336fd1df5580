// Bun and Deno have their own implementations of Node's modules.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { checkCertificates } from "../certificates.js";
import { Node } from "../nodes.js";
import { needs, Project } from "../project.js";

const FAKED = `
  const { stopGlobals, useWithFakeTimers } = require("./faked.cjs");
  useWithFakeTimers("use", stopGlobals, () => require("holdfast")).then(() => console.log("done"));`;

for (const [name, variable, ...args] of [["Bun", "TEST_BUN"], ["Deno", "TEST_DENO", "run", "--no-prompt", "--allow-net", "--allow-read", "--allow-sys", "--allow-env=ADDRESS"]]) {
  const command = [process.env[variable], ...args];

  test(`certificates on ${name}`, needs(variable), (t) => checkCertificates(t, command));

  test(`stopped globals on ${name}`, needs(variable), async (t) => {
    const node = await new Node().start();
    t.after(() => node.stop("SIGKILL"));
    const project = new Project(t, { "main.cjs": FAKED, "faked.cjs": readFileSync(new URL("../faked.cjs", import.meta.url)) });
    assert.equal(await project.run([...command, "main.cjs"], { ADDRESS: node.address }), "done");
  });
}
