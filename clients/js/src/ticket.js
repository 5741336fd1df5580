import { randomBytes } from "node:crypto";
import { TICKET_BYTES } from "./wire.js";

/**
 * Draws a ticket. None is drawn ahead, because two copies of a memory snapshot would both use it.
 *
 * @returns {Uint8Array}
 */
export const newTicket = () => randomBytes(TICKET_BYTES);
