// Leaves a key held under a request's label, and prints the error of a second acquire.
import process from "node:process";

const [library, addresses] = process.argv.slice(2);
const print = (error) => process.stdout.write(`${error.message}\n`);

import(library).then(async ({ Client }) => {
  const client = Client.fromEnv({ addresses, owner: "service" });
  try {
    await client.withLock("js", { waitMs: 1000, owner: "request-7" }, (lock) => lock.release({ afterMs: 600000 }));
    await client.acquire("js", { waitMs: 50 });
  } catch (error) {
    print(error);
  }
  await client.close();
});
