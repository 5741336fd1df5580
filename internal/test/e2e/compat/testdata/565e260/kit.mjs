// Uses the test server of release 565e260, imported and required.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import process from "node:process";
import { clearInterval, setInterval } from "node:timers";

const library = process.argv[2];
const require = createRequire(library);
process.exitCode = 1; // Node.js also exits if a promise never settles

async function use({ startServer }) {
  const server = await startServer();
  assert.match(server.address, /:\d+$/);
  const lock = await server.client({ owner: "ann" }).acquire("job");
  await server.startOutage();
  assert.deepEqual(await server.holders("job"), [{ owner: "ann", token: lock.token }]);
  await server.endOutage();
  await lock.extend();

  const lost = once(lock.signal, "abort");
  const waiter = server.client().acquire("job");
  await server.waitQueued("job", 1, { timeoutMs: 60000 });
  await server.expire("job");
  const alive = setInterval(() => {}, 1000); // a held lock does not keep Node.js running
  await lost;
  clearInterval(alive);
  assert.ok((await waiter).token > lock.token);
  await server.close();
}

import(join(dirname(library), "testing.js")).then(async (imported) => {
  await use(imported);
  await use(require("holdfast/testing"));
  process.exitCode = 0;
});
