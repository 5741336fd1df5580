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
   * Remembers a connection under the address that its node advertises. The client may have reached the node by another name,
   * and would need DNS to follow a redirect to it.
   *
   * @param {Address} advertised
   * @param {import("./connection.js").Connection} connection
   */
  addAdvertised(advertised, { address, ip, identity, welcome }) {
    if (welcome.http?.split(" ").includes("tunnel")) return; // the IP address may be that of a standby that relays
    const last = this.#entries.get(advertised.name);
    if (last && last.identity.instance === identity.instance && last.ip !== ip) return; // it may pass through a load balancer
    if (address.endsWith(`:${advertised.port}`)) this.add(advertised, ip, identity);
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
