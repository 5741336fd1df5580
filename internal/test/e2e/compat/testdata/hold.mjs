// Takes a lock, prints its token, and holds it until its input ends.
import process from "node:process";
import { text } from "node:stream/consumers";

const [library, addresses, key] = process.argv.slice(2);

import(library).then(async ({ Client }) => {
  const client = new Client(addresses.split(","));
  await client.withLock(key, { leaseMs: 600000 }, async (lock) => {
    process.stdout.write(`${lock.token}\n`);
    await text(process.stdin);
    await lock.extend(600000);
  });
  await client.close();
});
