import assert from "node:assert/strict";
import { afterEach, beforeEach, test } from "node:test";
import { startServer } from "holdfast/testing";
import { Billing } from "./billing.mjs";

let server;
beforeEach(async () => {
  server = await startServer();
});
afterEach(() => server.close());

test("a lost lock", async () => {
  const billing = new Billing(server.client(), () => server.expire("customers/42"));
  assert.equal(await billing.bill("42", "request-1"), 500);
});

test("a busy customer", async () => {
  const billing = new Billing(server.client(), async () => {}, 0);
  await server.client().acquire("customers/42");
  assert.equal(await billing.bill("42", "request-1"), 409);
});

test("the work needs a second lock, which is busy", async () => {
  const locks = server.client();
  const billing = new Billing(locks, () => locks.withLock("stock", { waitMs: 0 }, () => {}));
  await server.client().acquire("stock");
  assert.equal(await billing.bill("42", "request-1"), 500);
});

test("any request ID will do", async () => {
  const billing = new Billing(server.client(), async () => {});
  for (const requestId of [null, 7, "a\tb", "a".repeat(256)]) assert.equal(await billing.bill("42", requestId), 200);
});

test("a request waits for its customer", async () => {
  const billing = new Billing(server.client(), async (customer, token) => {
    assert.deepEqual(await server.holders("customers/42"), [{ owner: "request-1", token }]);
  });
  const other = await server.client().acquire("customers/42");
  const status = billing.bill("42", "request-1");
  await server.waitQueued("customers/42", 1);
  await other.release();
  assert.equal(await status, 200);
});

test("an outage", async () => {
  await server.startOutage();
  const billing = new Billing(server.client(), async () => {}, 0);
  assert.equal(await billing.bill("42", "request-1"), 503);
  await server.endOutage();
  assert.equal(await billing.bill("42", "request-2"), 200);
});

test("an outage during the wait", async () => {
  await server.client().acquire("customers/42");
  const status = new Billing(server.client(), async () => {}, 4000).bill("42", "request-1");
  await server.waitQueued("customers/42", 1);
  await server.startOutage();
  assert.equal(await status, 503);
});

test("an outage after the work", async () => {
  const billing = new Billing(server.client({ releaseRetryMs: 100 }), () => server.startOutage());
  assert.equal(await billing.bill("42", "request-1"), 200);
});
