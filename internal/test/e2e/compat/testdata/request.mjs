// Leaves a key held under a request's label, and prints the errors of a second acquire and of an expiry.
import { once } from "node:events";
import process from "node:process";

const [library, addresses] = process.argv.slice(2);
const print = (error) => process.stdout.write(`${error.message}\n`);

import(library).then(async ({ Client }) => {
  const client = Client.fromEnv({ addresses, owner: "service" });
  try {
    await client.withLock("js", { waitMs: 1000, owner: "request-7" }, (lock) => lock.release({ afterMs: 600000 }));
    await client.acquire("js", { waitMs: 50 }).catch(print);
    await client.withLock("js/short", { leaseMs: 2000 }, (lock) => once(lock.signal, "abort"));
  } catch (error) {
    print(error);
  }
  await client.close();
});
