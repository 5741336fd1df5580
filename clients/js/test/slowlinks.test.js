// A TLS handshake that has begun to answer gets no further attempts, which would take its bandwidth.

import assert from "node:assert/strict";
import { once } from "node:events";
import net from "node:net";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import tls from "node:tls";
import { mayHaveReceived } from "../src/slowlinks.js";
import { Link, simulate, sleep } from "./simulated.js";

/**
 * @typedef {object} Handshake
 * @property {number} firstByteMs when the first byte arrives
 * @property {number} endMs when it ends
 * @property {boolean} [muted] the hello gets no response
 * @property {boolean} [opaque] the socket has no handle, as on Bun and Deno
 */

/** @type {Handshake} */
const PROMPT = { firstByteMs: 1, endMs: 2 };
/** @type {Handshake} */
const SLOW = { firstByteMs: 1800, endMs: 4500 };
/** @type {Handshake} */
const SILENT = { firstByteMs: 60_000, endMs: 60_000 };

class SecureLink extends Link {
  authorized = true;

  /**
   * @param {import("./simulated.js").SimulatedNode} node
   * @param {Handshake} handshake
   */
  constructor(node, { firstByteMs, endMs, muted = false, opaque = false }) {
    super(node);
    const tcp = { bytesRead: 0 };
    this.muted = muted;
    this._handle = opaque ? undefined : { _parent: tcp };
    setTimeout(() => tcp.bytesRead++, firstByteMs);
    setTimeout(() => this.destroyed || this.emit("secureConnect"), endMs);
  }

  getPeerCertificate() {
    return {};
  }
}

/**
 * Each round ends the connections and releases a lock. Its dials get its handshakes in turn, and then prompt ones.
 *
 * @param {Handshake[][]} rounds
 * @returns {Promise<number[]>} the number of dials in each
 */
async function countDials(...rounds) {
  const { connect } = tls;
  /** @type {Handshake[]} */
  let next = [];
  /** @type {number[]} */
  const counts = [];
  tls.connect = () => {
    const { node } = net.connect(); // the simulation's, which adds a plain link
    const link = new SecureLink(node, next.shift() ?? PROMPT);
    node.links.splice(-1, 1, link);
    return link;
  };
  try {
    await simulate({ reconnectMs: 86_400_000, tls: { checkServerIdentity() {} } }, async (client, node) => {
      for (const handshakes of rounds) {
        node.token++;
        const lock = await client.acquire("jobs");
        await sleep(2000);
        next = handshakes;
        for (const link of node.links.splice(0)) link.destroy();
        await sleep(1);
        await lock.release();
        counts.push(node.links.length);
      }
    });
  } finally {
    tls.connect = connect;
  }
  return counts;
}

test("a handshake that has begun to answer is not overtaken, but a later silent one is", async () => {
  assert.deepEqual(await countDials([SLOW], [SILENT]), [1, 2]);
});

test("a prompt handshake whose hello hangs is overtaken", async () => {
  assert.deepEqual(await countDials([{ ...PROMPT, muted: true }]), [2]);
});

test("if the first byte cannot be seen, only a handshake that has ended is overtaken", async () => {
  assert.deepEqual(await countDials([{ ...SLOW, opaque: true }], [{ ...PROMPT, opaque: true, muted: true }]), [1, 2]);
});

test("Node shows the first byte of a handshake", { timeout: 60_000 }, async (t) => {
  const server = net.createServer();
  t.after(() => server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const socket = tls.connect({ host: "127.0.0.1", port: /** @type {net.AddressInfo} */ (server.address()).port });
  t.after(() => socket.destroy());
  const [[peer]] = await Promise.all([once(server, "connection"), once(socket, "connect")]);
  t.after(() => peer.destroy());
  assert.equal(mayHaveReceived(socket), false);
  peer.on("error", () => {}).write("\x16");
  while (!mayHaveReceived(socket) && !t.signal.aborted) await nextTurn();
  assert.equal(socket.destroyed, false);
});
