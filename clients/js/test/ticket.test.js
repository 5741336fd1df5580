import assert from "node:assert/strict";
import crypto from "node:crypto";
import { syncBuiltinESMExports } from "node:module";
import { test } from "node:test";
import { runtime } from "../src/runtime.js";
import { newTicket } from "../src/ticket.js";

test("tickets are distinct, and none is cut from a batch that a snapshot could copy", () => {
  const tickets = Array.from({ length: 1000 }, newTicket);
  assert.ok(tickets.every(({ length, buffer }) => length === 16 && buffer.byteLength === 16));
  assert.equal(new Set(tickets.map((ticket) => ticket.join())).size, tickets.length);
  const halves = tickets.flatMap((ticket) => [ticket.subarray(0, 8).join(), ticket.subarray(8).join()]);
  assert.equal(new Set(halves).size, halves.length, "tickets share bytes");
});

test("copies of a snapshot draw different tickets from one state of the generator", (t) => {
  const generator = t.mock.method(crypto, "randomBytes", (size) => Buffer.alloc(size, 7));
  syncBuiltinESMExports();
  t.after(() => {
    generator.mock.restore();
    syncBuiltinESMExports();
  });
  const clock = t.mock.method(runtime, "now");
  const drawAt = (ms) => {
    clock.mock.mockImplementation(() => ms);
    return newTicket().join();
  };
  const monthMs = 30 * 86_400_000;
  assert.equal(drawAt(monthMs), drawAt(monthMs), "the generator is not fixed");
  assert.notEqual(drawAt(monthMs), drawAt(monthMs + 1e-6));
});
