// Runs before each test file, so that Client.fromEnv() finds a test server even at import.
// node:test: node --import ./setup.mjs --test
// Vitest: test: { setupFiles: ["./setup.mjs"] }

import { startServer } from "holdfast/testing";

for (const name of Object.keys(process.env)) {
  if (name.startsWith("HOLDFAST_")) delete process.env[name];
}
globalThis.holdfastServer ??= await startServer(); // it exits with this process
process.env.HOLDFAST_ADDRS = globalThis.holdfastServer.address;
