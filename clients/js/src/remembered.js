import net from "node:net";

/** @typedef {import("./identity.js").Identity} Identity */
/** @typedef {import("./options.js").Address} Address */

/**
 * `identity` is shared with the connection, which keeps it current.
 *
 * @typedef {{ ip: string, identity: Identity }} LastAddress
 */

export const MAX_REMEMBERED = 128;

/** Where each host name and port last gave an accepted welcome, for use while DNS fails or is slow. The oldest entry makes room. */
export class Remembered {
  /** @type {Map<string, LastAddress>} */
  #entries = new Map();

  /**
   * @param {Address} address
   * @param {string | undefined} ip
   * @param {Identity} identity
   */
  add({ host, name }, ip, identity) {
    if (!ip || net.isIP(host)) return;
    this.#entries.delete(name);
    this.#entries.set(name, { ip, identity });
    if (this.#entries.size > MAX_REMEMBERED) this.#entries.delete([...this.#entries.keys()][0]);
  }

  /**
   * Returns nothing for a node without IDs, which could not be told from another server.
   *
   * @param {Address} address
   */
  get({ name }) {
    const last = this.#entries.get(name);
    return last?.identity.cluster || last?.identity.instance ? last : undefined;
  }
}
