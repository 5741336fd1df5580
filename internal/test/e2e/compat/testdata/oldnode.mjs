// Prints what a node without the feature HOLDERS makes of the calls that need it.

const { Client } = await import(process.argv[2]);
const client = new Client(process.argv[3]);

for (const call of [() => client.holders("k"), () => client.acquire("k", { value: "v" }), () => client.acquire("k", { resize: true })]) {
  await call().catch((error) => {
    if (error.code !== "UPGRADE_NEEDED") throw error;
    console.log(error.message);
  });
}
await client.withLock("k", { slots: 2 }, ({ slot }) => console.log(slot === null ? "no slot" : slot));
await client.close();
