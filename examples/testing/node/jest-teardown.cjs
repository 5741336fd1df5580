// Jest runs many test files in one process, so their servers would accumulate.
globalThis.afterAll(() => globalThis.holdfastServer.close());
