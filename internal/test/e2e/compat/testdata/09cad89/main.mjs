// Uses what release 09cad89 added to the JavaScript API.
import assert from "node:assert/strict";
import { createRequire } from "node:module";
import process from "node:process";

const [library, addresses] = process.argv.slice(2);
process.exitCode = 1; // Node.js also exits if a promise never settles
process.env.HOLDFAST_ADDRS = addresses;

import(library).then(async ({ Client }) => {
  const client = Client.fromEnv({ owner: "compat" });
  const leader = await client.acquire("js", { value: "10.0.0.1:80" });
  const holders = await client.holders("js");
  assert.ok(holders.total === 1 && !holders.shared && leader.slot === null);
  assert.deepEqual([...holders].map((h) => [h.owner, h.value, h.token, h.slot]), [["compat", "10.0.0.1:80", leader.token, null]]);
  const values = [];
  for await (const [holder] of client.follow("js")) {
    values.push(holder?.value);
    if (!holder) break;
    await leader.release();
  }
  assert.deepEqual(values, ["10.0.0.1:80", undefined]);

  const permits = [await client.acquire("js", { slots: 3 }), await client.acquire("js", { slots: 2, resize: true })];
  assert.deepEqual(permits.map((lock) => lock.slot), [0, 1]);
  assert.equal((await client.holders("js")).slots, 2);
  await Promise.all(permits.map((lock) => lock.release()));

  const other = createRequire(library)("../index.cjs").Client.fromEnv();
  const { token } = await client.acquire("js");
  assert.ok((await other.extend("js", token, 3600000)) > 60000);
  assert.ok((await other.holders("js"))[0].remainingMs > 60000);
  await other.release("js", token);
  assert.equal((await other.holders("js")).total, 0);

  await Promise.all([client.close(), other.close()]);
  process.exitCode = 0;
});
