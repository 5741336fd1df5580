import assert from "node:assert/strict";
import { test } from "node:test";
import { newTicket } from "../src/ticket.js";

test("tickets are distinct, and none is cut from a batch that a snapshot could copy", () => {
  const tickets = Array.from({ length: 1000 }, newTicket);
  assert.ok(tickets.every(({ length, buffer }) => length === 16 && buffer.byteLength === 16));
  assert.equal(new Set(tickets.map((ticket) => ticket.join())).size, tickets.length);
  const halves = tickets.flatMap((ticket) => [ticket.subarray(0, 8).join(), ticket.subarray(8).join()]);
  assert.equal(new Set(halves).size, halves.length, "tickets share bytes");
});
