// Random tickets. They are drawn in batches, because a call of the generator costs far more than its bytes.

import { randomBytes } from "node:crypto";
import { TICKET_BYTES } from "./wire.js";

/** A ticket keeps its whole batch in memory, so a batch is small. */
const BATCH_BYTES = 64 * TICKET_BYTES;

let batch = Buffer.alloc(0); // replaced, never refilled: its tickets may still be in use
let used = 0;

/** @returns {Uint8Array} */
export function newTicket() {
  if (used === batch.length) {
    batch = randomBytes(BATCH_BYTES);
    used = 0;
  }
  used += TICKET_BYTES;
  return batch.subarray(used - TICKET_BYTES, used);
}
