/**
 * A release or a turn stays unknown to the next active for as long as its message to a standby takes: less than a
 * millisecond as a rule, and never longer than a standby may be silent before it is given up, by default a second.
 */
const REMEMBER_MS = 1000;

/** More than a connection can do in a tenth of that. */
const MAX_HALF = 4096;

/** @typedef {{ key: string, request: import("./wire.js").Request, at: number }} Done */

/**
 * The latest releases and turns that were answered on a connection. An active whose answers do not wait for a standby, and
 * which crashes, takes them with it: the next one counts the locks as held until their leases end, unless it is told once
 * more. And whoever stood in line and was granted the lock still stands there: it keeps the key for him until the reattach
 * grace is over, unless he is withdrawn.
 */
export class Latest {
  // The older half goes once the newer one is full, or a second old.
  /** @type {Done[]} */
  #newer = [];
  /** @type {Done[]} */
  #older = [];
  #hasGrants = false;

  /**
   * @param {Done} done
   * @param {number} aliveAt see `unknown`
   */
  add(done, aliveAt) {
    if (this.#newer.length >= MAX_HALF || aliveAt - this.#newer[0]?.at > REMEMBER_MS) this.#turn();
    this.#newer.push(done);
    if (done.request.op !== "R") this.#hasGrants = true;
  }

  #turn() {
    this.#older = this.#newer;
    this.#newer = [];
  }

  /** Follows a redirect. The releases stay, because all nodes may crash before their journals have them. */
  dropGrants() {
    if (!this.#hasGrants) return; // every request in flight gets its own redirect
    this.#hasGrants = false;
    this.#newer = this.#newer.filter(({ request }) => request.op === "R");
    this.#older = this.#older.filter(({ request }) => request.op === "R");
  }

  /**
   * Those that may be unknown to the next active: the last one, which most probably is, first.
   *
   * @param {number} aliveAt when the latest answered request was sent; a response may arrive long after a crash
   */
  unknown(aliveAt) {
    return [...this.#older, ...this.#newer].filter(({ at }) => at >= aliveAt - REMEMBER_MS).reverse();
  }
}
