// The manual's commands for an install from git, under the current npm. A local repository stands in for the real one.

import assert from "node:assert/strict";
import { cpSync, mkdirSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { needs, Project, ROOT, tool } from "../project.js";

const commandsIn = (page) => /```sh\n([^`]*npm install git[^`]*)```/.exec(readFileSync(join(ROOT, page), "utf8"))[1];

test("the README has the manual's commands", () => {
  assert.equal(commandsIn("clients/js/README.md"), commandsIn("docs/running/install.md"));
});

test("the documented install from git, and then npm ci", needs("TEST_JS_TOOLS"), async (t) => {
  const repository = new Project(t);
  rmSync(join(repository.path, "node_modules"), { recursive: true });
  for (const path of ["package.json", "clients/js"]) cpSync(join(ROOT, path), join(repository.path, path), { recursive: true });
  await repository.run(["sh", "-ec", "git init; git add .; git -c user.name=test -c user.email=test@example.com commit -m source"]);

  const project = new Project(t, { "package.json": "{}", ".npmrc": "fund=false" }); // its last line has no line break
  const bin = join(project.path, "bin");
  mkdirSync(bin);
  symlinkSync(tool("npm/bin/npm-cli.js"), join(bin, "npm"));
  const variables = {
    PATH: `${bin}:${dirname(process.execPath)}:${process.env.PATH}`,
    npm_config_cache: join(project.path, "cache"), npm_config_offline: "true", npm_config_audit: "false",
  };
  for (const commands of [commandsIn("docs/running/install.md").replace("https://$REPOSITORY", `file://${repository.path}`), "npm ci"]) {
    for (const name of ["node_modules", "cache"]) rmSync(join(project.path, name), { recursive: true, force: true });
    await project.run(["sh", "-ec", commands], variables);
    assert.equal(await project.run([process.execPath, "-p", `typeof require("holdfast").Client`]), "function");
  }
});
