// Runs before each test file, so that Client.fromEnv() finds a test server even at import.
// Jest: setupFiles: ["./jest-setup.cjs"], setupFilesAfterEnv: ["./jest-teardown.cjs"]

const { startServer } = require("holdfast/testing");

module.exports = async () => {
  for (const name of Object.keys(process.env)) {
    if (name.startsWith("HOLDFAST_")) delete process.env[name];
  }
  globalThis.holdfastServer = await startServer();
  process.env.HOLDFAST_ADDRS = globalThis.holdfastServer.address;
};
