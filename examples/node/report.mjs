// One machine at a time writes the report: node report.mjs [ADDRESS…]
//
// Without arguments it uses HOLDFAST_ADDRS. The auth token and TLS come from the CLI's variables too.
// Outside this repository the import is "holdfast": npm install PATH/TO/clients/js

import { Client, tryWithLock } from "../../clients/js/src/index.js";

const client = Client.fromEnv(process.argv.length > 2 ? { addresses: process.argv.slice(2) } : {});

const result = await tryWithLock(client, "reports/daily", { waitMs: 10_000 }, async (lock) => {
  // Work here, ending with lock.signal, and pass lock.token to whatever the lock protects.
  console.log(`writing the report, with fencing token ${lock.token}`);
});
if (result.outcome === "busy") {
  console.error("another machine is still at it");
  process.exitCode = 1;
} else {
  result.get(); // throws if no node was available, or the lock was lost
}
