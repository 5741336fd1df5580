import { tryWithLock } from "holdfast";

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
    const options = { leaseMs: 15_000, maxHoldMs: 60_000, waitMs: this.waitMs, owner: requestId };
    try {
      const { outcome } = await tryWithLock(this.locks, `customers/${customer}`, options,
        (lock) => this.writeInvoice(customer, lock.token, lock.signal)); // the signal aborts if the lock is lost
      return { done: 200, busy: 409, unavailable: 503, lost: 500 }[outcome];
    } catch (error) { // the work's own error, or a refusal such as a wrong auth token
      console.warn(`request ${requestId}: ${error}`);
      return 500;
    }
  }
}
