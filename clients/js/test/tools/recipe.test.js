// examples/testing/node under Jest and Vitest.

import { test } from "node:test";
import { needs, tool } from "../project.js";
import { assertIsolated, IMPORTING_TEST, REQUIRING_TEST } from "../recipe.js";

test("Jest", needs("TEST_JS_TOOLS"), (t) => {
  const config = { setupFiles: ["./jest-setup.cjs"], setupFilesAfterEnv: ["./jest-teardown.cjs"] };
  const files = { "jest.config.json": JSON.stringify(config), "a.test.js": REQUIRING_TEST, "b.test.js": REQUIRING_TEST };
  return assertIsolated(t, files, [tool("jest/bin/jest.js"), "--runInBand", "--transform={}", "--cacheDirectory=cache", "--testTimeout=30000"]);
});

for (const isolation of ["--isolate", "--no-isolate"]) {
  test(`Vitest ${isolation}`, needs("TEST_JS_TOOLS"), (t) => {
    const config = `export default { test: { setupFiles: ["./setup.mjs"] } };`;
    const files = { "vitest.config.mjs": config, "a.test.mjs": IMPORTING_TEST, "b.test.mjs": IMPORTING_TEST };
    return assertIsolated(t, files, [tool("vitest/vitest.mjs"), "run", "--globals", "--maxWorkers=1", "--testTimeout=30000", isolation]);
  });
}
