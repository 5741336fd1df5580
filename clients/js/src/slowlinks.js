// On a link with little bandwidth, further TLS handshakes would slow the first beyond its time limit. So an address counts as
// a slow link, and gets no overlapping attempts, from the first byte that a handshake receives until a handshake ends within
// PROMPT_MS or a connection is welcomed.

import { after, now } from "./clock.js";

/** A handshake that ends within this time shows that its link has bandwidth to spare. */
const PROMPT_MS = 250;

/** No event reports the first byte of a handshake. */
const POLL_MS = 50;

/**
 * Whether a connected TLS socket may have received anything. Its own `bytesRead` counts only decrypted bytes, so this asks
 * Node's TCP handle. Bun and Deno have none, and there the answer is always yes.
 *
 * @param {object} socket
 */
export function mayHaveReceived(socket) {
  return /** @type {{ _handle?: { _parent?: { bytesRead?: number } } }} */ (socket)._handle?._parent?.bytesRead !== 0;
}

/**
 * Records whether the link is slow, from the TLS handshake of a socket that has just connected.
 *
 * @param {import("node:net").Socket} socket
 * @param {string} name of the address
 * @param {Set<string>} slowLinks
 */
export function watchHandshake(socket, name, slowLinks) {
  const began = now();
  let stopPolling = () => {};
  const poll = () => {
    if (socket.destroyed) return;
    if (mayHaveReceived(socket)) slowLinks.add(name);
    else stopPolling = after(POLL_MS, poll);
  };
  const ended = () => {
    stopPolling();
    socket.off("secureConnect", ended).off("close", ended);
    if (now() - began < PROMPT_MS) slowLinks.delete(name);
    else if (!socket.destroyed) slowLinks.add(name); // the first byte may have come since the last poll
  };
  socket.on("secureConnect", ended).on("close", ended);
  poll();
}
