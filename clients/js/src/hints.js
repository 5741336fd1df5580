/** Tells a holder how many others wait for its key. */
export class Hints {
  #tell;
  #latest = 0; // not told yet
  #telling = false;

  /** @param {(waiters: number) => unknown} tell is not called again before a promise that it returned has settled */
  constructor(tell) {
    this.#tell = tell;
  }

  /** @param {number} waiters */
  hear(waiters) {
    this.#latest = waiters;
    if (!this.#telling) this.#tellAll();
  }

  async #tellAll() {
    this.#telling = true;
    try {
      await null; // what it throws must not end a connection
      while (this.#latest > 0) {
        const waiters = this.#latest;
        this.#latest = 0;
        await this.#tell(waiters);
      }
    } finally {
      this.#telling = false;
    }
  }
}
