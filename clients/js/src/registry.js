/** Few enough that a busy registry replaces its Map before V8 promotes that to the old generation. */
const MIN_DELETIONS = 256;

/**
 * A long-lived map of short-lived entries.
 *
 * As entries come and go, V8 replaces a Map's hash table, and each discarded table keeps its entries and a link to its
 * successor. Once one table is in the old generation, that chain keeps deleted entries alive until a full garbage collection.
 * A registry ends the chain by moving to a new Map from time to time.
 *
 * @template K, V
 */
export class Registry {
  /** @type {Map<K, V>} */
  #map = new Map();
  #deletions = 0;

  get size() {
    return this.#map.size;
  }

  /** @param {K} key */
  has(key) {
    return this.#map.has(key);
  }

  /** @param {K} key */
  get(key) {
    return this.#map.get(key);
  }

  /**
   * @param {K} key
   * @param {V} value
   */
  set(key, value) {
    this.#map.set(key, value);
  }

  /** @param {K} key */
  delete(key) {
    this.#map.delete(key);
    this.#deletions++;
    if (this.#deletions < Math.max(MIN_DELETIONS, this.size)) return; // at most one entry is copied per deletion
    this.#map = new Map(this.#map);
    this.#deletions = 0;
  }

  clear() {
    this.#map.clear();
  }

  /**
   * A snapshot, in insertion order.
   *
   * @returns {V[]}
   */
  values() {
    return [...this.#map.values()];
  }
}
