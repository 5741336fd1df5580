import { HoldfastError } from "holdfast";

/** Writes one invoice at a time for each customer. */
export class Billing {
  /**
   * @param {import("holdfast").Client} locks
   * @param {(customer: string, token: number, signal: AbortSignal) => Promise<void>} writeInvoice
   */
  constructor(locks, writeInvoice, waitMs = 10_000) {
    this.locks = locks;
    this.writeInvoice = writeInvoice;
    this.waitMs = waitMs;
  }

  /**
   * @param {string} customer
   * @param {string} requestId
   * @returns {Promise<number>} the HTTP status of the response
   */
  async bill(customer, requestId) {
    const options = { leaseMs: 15_000, autoExtend: true, maxHoldMs: 60_000, waitMs: this.waitMs, owner: requestId };
    let written = false;
    try {
      await this.locks.withLock(`customers/${customer}`, options, async (lock) => {
        await this.writeInvoice(customer, lock.token, lock.signal); // the signal aborts if the lock is lost
        written = true;
      });
      return 200;
    } catch (error) {
      console.warn(`request ${requestId}: ${error}`);
      if (!(error instanceof HoldfastError)) return 500;
      const { code, cause } = error;
      if (code === "LOST") return 500;
      if (written) return 200; // only the release has failed
      if (code === "NO_ACTIVE" || (cause instanceof HoldfastError && cause.code === "NO_ACTIVE")) return 503;
      return code === "NOT_ACQUIRED" ? 409 : 500;
    }
  }
}
