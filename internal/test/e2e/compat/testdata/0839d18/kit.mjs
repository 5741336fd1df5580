// Uses the test server of release 0839d18 for the outcomes of tryWithLock.
import assert from "node:assert/strict";
import { dirname, join } from "node:path";
import process from "node:process";

const library = process.argv[2];
process.exitCode = 1; // Node.js also exits if a promise never settles

Promise.all([import(library), import(join(dirname(library), "testing.js"))]).then(async ([{ tryWithLock }, { startServer }]) => {
  const server = await startServer();
  const client = server.client();
  assert.equal((await tryWithLock(client, "job", () => server.expire("job"))).outcome, "lost");
  await server.startOutage();
  assert.equal((await tryWithLock(client, "job", () => {})).outcome, "unavailable");
  await server.close();
  process.exitCode = 0;
});
