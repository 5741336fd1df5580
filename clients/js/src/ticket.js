import { randomBytes } from "node:crypto";
import { now } from "./clock.js";
import { TICKET_BYTES } from "./wire.js";

/**
 * Draws a ticket. Two copies of a memory snapshot must not get the same one, so none is drawn ahead. They also share the state
 * of OpenSSL's generator, so the time in nanoseconds is mixed in.
 *
 * @returns {Uint8Array}
 */
export function newTicket() {
  const ticket = randomBytes(TICKET_BYTES);
  ticket.writeBigUInt64BE(ticket.readBigUInt64BE(0) ^ BigInt(Math.round(now() * 1e6)), 0);
  return ticket;
}
