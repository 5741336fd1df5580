// Two nodes that were never clustered would both grant a key. So a client with several addresses uses a standalone node only
// if all of them lead to it.

/** The refusal of a standalone node. */
export class NoPeersError extends Error {
  /**
   * @param {string} node
   * @param {string} other a listed address
   * @param {boolean} isNewInstance at its own address. The other addresses may lead to it too by now.
   */
  constructor(node, other, isNewInstance) {
    super(`node ${node} has no peers, and the listed address ${other} is not known to lead to it: ` +
      "set HOLDFAST_PEERS on the nodes, or list only one address");
    this.isNewInstance = isNewInstance;
  }
}

/** The instance ID of the latest welcome at each listed address. */
export class ListedInstances {
  /** @type {Map<string, string | undefined>} */
  #instances;

  /** @param {import("./options.js").Address[]} addresses */
  constructor(addresses) {
    this.#instances = new Map(addresses.map(({ name }) => [name, undefined]));
  }

  /**
   * Records a welcome, and throws a NoPeersError if it is refused.
   *
   * @param {string} address listed or not
   * @param {import("./identity.js").Identity} identity
   */
  admit(address, { node, instance, cluster, active }) {
    const isNewInstance = this.#instances.has(address) && this.#instances.get(address) !== instance;
    if (isNewInstance) this.#instances.set(address, instance);
    if (this.#instances.size < 2 || cluster || !active) return;
    for (const [other, known] of this.#instances) {
      if (other !== address && (!known || known !== instance)) throw new NoPeersError(node || address, other, isNewInstance);
    }
  }
}
