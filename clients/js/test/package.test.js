// The package as its users get it: from the tarball and from git, with require(), import, TypeScript and a bundler.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { copyFileSync, cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { fileURLToPath } from "node:url";
import { Node } from "./nodes.js";

const ROOT = fileURLToPath(new URL("../../..", import.meta.url));
const scratch = mkdtempSync(join(tmpdir(), "holdfast-package-"));
const node = new Node();

before(() => node.start());
after(async () => {
  await node.stop("SIGKILL");
  rmSync(scratch, { recursive: true });
});

// Newer versions of Node can require an ES module, which would hide that Node 18 cannot.
const LIKE_NODE_18 = process.features.require_module ? ["--no-experimental-require-module"] : [];

const PROGRAMS = {
  "both.cjs": `
    const assert = require("node:assert/strict");
    const required = require("holdfast");
    import("holdfast").then(async (imported) => {
      for (const name of ["Client", "Lock", "HoldfastError"]) assert.equal(imported[name], required[name]);
      await new required.Client(process.argv[2]).withLock("both", (lock) => console.log(lock instanceof imported.Lock));
    });`,
  "bundled.mjs": `
    import { Client, Lock } from "holdfast";
    await new Client(process.argv[2]).withLock("bundled", (lock) => console.log(lock instanceof Lock));`,
};

const TYPED = `
  import { Client, type Lock } from "holdfast";
  export const lock: Promise<Lock> = new Client().acquire("typed");
  // @ts-expect-error: a key is a string
  new Client().acquire(1);`;

function run(cwd, program, ...args) {
  const env = { ...process.env, npm_config_cache: join(scratch, "cache"), npm_config_offline: "true" };
  return execFileSync(program, args, { cwd, env, encoding: "utf8", timeout: 120_000 }).trim();
}

const SOURCES = {
  tarball: () => join(scratch, run(scratch, "npm", "pack", "--silent", join(ROOT, "clients/js"))),
  git() {
    const repository = join(scratch, "repository");
    cpSync(join(ROOT, "clients/js"), join(repository, "clients/js"), { recursive: true });
    copyFileSync(join(ROOT, "package.json"), join(repository, "package.json"));
    run(repository, "git", "init", "--quiet");
    run(repository, "git", "add", ".");
    run(repository, "git", "-c", "user.name=test", "-c", "user.email=test@example.com", "commit", "--quiet", "-m", "source");
    return `git+file://${repository}`;
  },
};

for (const [name, source] of Object.entries(SOURCES)) {
  test(`installed from ${name}`, () => {
    const project = join(scratch, name);
    mkdirSync(project);
    const files = { "package.json": "{}", "typed.cts": TYPED, "typed.mts": TYPED, ...PROGRAMS };
    for (const [file, text] of Object.entries(files)) writeFileSync(join(project, file), text);
    run(project, "npm", "install", "--silent", "--no-audit", source());

    assert.equal(run(project, process.execPath, ...LIKE_NODE_18, "both.cjs", node.address), "true");
    run(project, "tsc", "--noEmit", "--strict", "--module", "node16", "--target", "es2022", "typed.cts", "typed.mts");
    run(project, "esbuild", "bundled.mjs", "--bundle", "--platform=node", "--format=esm", "--outfile=out.mjs", "--log-level=error");
    assert.equal(run(project, process.execPath, "out.mjs", node.address), "true");
  });
}
