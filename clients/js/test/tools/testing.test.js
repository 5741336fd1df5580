// "holdfast/testing" under Jest and Vitest, with parallel workers and fake timers.

import { dirname, join } from "node:path";
import { test } from "node:test";
import { needs, Project, ROOT, tool } from "../project.js";

const HOLDFASTD = process.env.HOLDFASTD || join(ROOT, "bin/holdfastd");
const REQUIRE = `const { HoldfastError } = require("holdfast"); const { startServer } = require("holdfast/testing");`;
const IMPORT = `import { HoldfastError } from "holdfast"; import { startServer } from "holdfast/testing";`;

const tests = (framework) => `
  let server;
  beforeEach(async () => {
    ${framework}.useFakeTimers();
    server = await startServer();
  });
  afterEach(() => server.close());
  test("a loss", async () => {
    const first = await server.client().acquire("job");
    const second = server.client({ owner: "second" }).acquire("job");
    await server.waitQueued("job", 1);
    await server.expire("job");
    await expect(first.release()).rejects.toBeInstanceOf(HoldfastError);
    expect(await server.holders("job")).toStrictEqual([{ owner: "second", token: (await second).token }]);
  });`;

test("Jest, with CommonJS, ES modules and jsdom", needs("TEST_JS_TOOLS"), async (t) => {
  const project = new Project(t, {
    "required.test.js": REQUIRE + tests("jest"),
    "imported.test.mjs": IMPORT + tests("import.meta.jest"),
    "jsdom.test.js": `/** @jest-environment ${tool("jest-environment-jsdom")} */ ${REQUIRE} ${tests("jest")}`,
  });
  project.addServer(HOLDFASTD);
  const jest = [process.execPath, tool("jest/bin/jest.js"), "--maxWorkers=2", "--transform={}", "--cacheDirectory=cache", "--testTimeout=30000"];
  await project.run([...jest, "required.test", "jsdom.test"], { HOLDFASTD: "" });
  await project.run([...jest, "imported.test"], { HOLDFASTD: "", NODE_OPTIONS: "--experimental-vm-modules" });
});

test("Vitest, in processes and in threads", needs("TEST_JS_TOOLS"), async (t) => {
  const project = new Project(t, { "a.test.mjs": IMPORT + tests("vi"), "b.test.ts": IMPORT + tests("vi") });
  project.addServer(HOLDFASTD);
  const vitest = [process.execPath, tool("vitest/vitest.mjs"), "run", "--globals", "--maxWorkers=2", "--testTimeout=30000"];
  for (const pool of ["forks", "threads"]) await project.run([...vitest, `--pool=${pool}`], { HOLDFASTD: "" });
});

for (const [name, variable, packaged, ...args] of [
  ["Bun finds the server's package", "TEST_BUN", true],
  ["Deno finds the server's package", "TEST_DENO", true, "run", "--allow-all"],
  ["Deno uses PATH if it may not search", "TEST_DENO", false, "run", "--no-prompt", "--allow-env", "--allow-run"],
]) {
  test(name, needs(variable), async (t) => {
    const project = new Project(t, { "main.mjs": `${IMPORT} await (await startServer()).close();` });
    if (packaged) project.addServer(HOLDFASTD);
    await project.run([process.env[variable], ...args, "main.mjs"], { HOLDFASTD: "", PATH: packaged ? ROOT : dirname(HOLDFASTD) });
  });
}
