// Uses the test server of release 95af27b for a release during an outage.
import assert from "node:assert/strict";
import { dirname, join } from "node:path";
import process from "node:process";

process.exitCode = 1; // Node.js also exits if a promise never settles

import(join(dirname(process.argv[2]), "testing.js")).then(async ({ startServer }) => {
  const server = await startServer();
  const lock = await server.client().acquire("job");
  await server.startOutage();
  await Promise.all([lock.release(), server.endOutage()]);
  assert.deepEqual(await server.holders("job"), []);
  await server.close();
  process.exitCode = 0;
});
