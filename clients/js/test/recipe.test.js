// examples/testing/node under node:test.

import assert from "node:assert/strict";
import { test } from "node:test";
import { assertIsolated, createApplication, IMPORTING_TEST } from "./recipe.js";

const FILES = { "app.test.mjs": `import { test } from "node:test"; ${IMPORTING_TEST}` };

test("the setup file redirects the client", (t) => assertIsolated(t, FILES, ["--import", "./setup.mjs", "--test", "app.test.mjs"]));

test("importing the client and the test helper redirects nothing", async (t) => {
  const { node, project, env } = await createApplication(t, FILES);
  await assert.rejects(project.run([process.execPath, "app.test.mjs"], env), /holdfastServer is not defined/);
  assert.equal((await node.lock("job")).holders[0].owner, "app");
});
