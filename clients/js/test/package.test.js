// The package as its users get it: from the tarball, from git and as a copy, with require(), import, TypeScript and a bundler.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { copyFileSync, cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { fileURLToPath } from "node:url";
import { Node } from "./nodes.js";
import { needs, tool } from "./project.js";

const ROOT = fileURLToPath(new URL("../../..", import.meta.url));
const scratch = mkdtempSync(join(tmpdir(), "holdfast-package-"));
const node = new Node();

before(() => node.start());
after(async () => {
  await node.stop("SIGKILL");
  rmSync(scratch, { recursive: true });
});

// With this flag require() loads the CommonJS files, as in Jest's default mode.
const COMMONJS_ONLY = "--no-require-module";

const USE = `new Client(process.argv[2]).withLock("package", (lock) => console.log(lock instanceof Lock));`;

const PROGRAMS = {
  "imported.mjs": `import { Client, Lock } from "holdfast"; ${USE}`,
  "required.cjs": `const { Client, Lock } = require("holdfast"); ${USE}`,
  "both.cjs": `
    const required = require("holdfast");
    import("holdfast").then((imported) => {
      console.log(["Client", "Lock", "HoldfastError"].every((name) => imported[name] === required[name]));
    });`,
};

// With --conditions, esbuild ignores the export condition "module".
const CONDITIONS = [[], ["--conditions=production"]];
const FORMATS = { esm: "out.mjs", cjs: "out.cjs" };
const BUNDLES = Object.keys(PROGRAMS).flatMap((program) =>
  Object.entries(FORMATS).flatMap(([format, out]) => CONDITIONS.map((flags) => [program, `--format=${format}`, out, ...flags])),
);

const TYPED = `
  import { Client, type Lock } from "holdfast";
  import { startServer } from "holdfast/testing";
  export const client: Promise<Client> = startServer().then((server) => server.client());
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

function createProject(name, files) {
  const project = join(scratch, name);
  mkdirSync(project);
  for (const [file, text] of Object.entries(files)) writeFileSync(join(project, file), text);
  return project;
}

for (const [name, source] of Object.entries(SOURCES)) {
  test(`installed from ${name}`, needs("TEST_JS_TOOLS"), () => {
    const project = createProject(name, { "package.json": "{}", "typed.cts": TYPED, "typed.mts": TYPED, ...PROGRAMS });
    run(project, "npm", "install", "--silent", "--no-audit", source());

    for (const program of ["imported.mjs", "required.cjs"]) {
      assert.equal(run(project, process.execPath, program, node.address), "true");
      assert.equal(run(project, process.execPath, COMMONJS_ONLY, program, node.address), "true");
    }
    assert.equal(run(project, process.execPath, "both.cjs"), "true");
    assert.equal(run(project, process.execPath, COMMONJS_ONLY, "-p", `typeof require("holdfast/testing").startServer`), "function");
    for (const module of ["node16", "nodenext"]) {
      run(project, process.execPath, tool("typescript/bin/tsc"), "--noEmit", "--strict", "--module", module, "typed.cts", "typed.mts");
    }

    const esbuild = run(ROOT, "go", "tool", "-modfile=tools/go.mod", "-n", "esbuild");
    for (const [program, format, out, ...flags] of BUNDLES) {
      run(project, esbuild, program, "--bundle", "--platform=node", format, `--outfile=${out}`, "--log-level=error", ...flags);
      assert.equal(run(project, process.execPath, COMMONJS_ONLY, out, node.address), "true", [program, format, ...flags].join(" "));
    }
  });
}

test("src copied into an ES module project", () => {
  const project = createProject("copied", {
    "package.json": `{ "type": "module" }`,
    "main.js": `import { Client, Lock } from "./vendor/holdfast/index.js"; ${USE}`,
  });
  cpSync(join(ROOT, "clients/js/src"), join(project, "vendor/holdfast"), { recursive: true });
  assert.equal(run(project, process.execPath, "main.js", node.address), "true");
});
