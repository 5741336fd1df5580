// Holds a lock while another acquire is refused for longer than its lease, and prints that error.
import process from "node:process";

const [library, addresses, wait] = process.argv.slice(2);
const print = (text) => process.stdout.write(`${text}\n`);

import(library).then(async ({ Client }) => {
  const client = Client.fromEnv({ addresses });
  await client.withLock("other", { shared: true, leaseMs: 6000, autoExtend: true }, async (other) => {
    await client.acquire("leader", { value: "v", waitMs: 1000 * Number(wait) }).catch(print);
    print(other.signal.aborted ? "lost" : "still held");
  });
  await client.close();
});
