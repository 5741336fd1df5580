import { Alarm, now } from "./clock.js";
import { HoldfastError, lostError } from "./errors.js";
import { Hints } from "./hints.js";
import { Lock } from "./lock.js";
import { TRY_MS, Trip } from "./trip.js";
import { RETRY, TRY } from "./wire.js";

/** @typedef {import("./connection.js").Connection} Connection */
/** @typedef {import("./errors.js").LostReason} LostReason */

/** Keeps tiny leases from turning extensions into load. */
const LEAST_TRY_MS = 10;

/**
 * The reasons of a push `L`.
 *
 * @type {Record<string, LostReason>}
 */
const PUSHED_REASONS = { X: "expired", F: "forced", S: "superseded" };

/** A lock that was granted: until when it is surely held, and what is done to keep it. */
export class Hold {
  /** Surely held until then, if it is neither released nor taken away. */
  until;

  #core;
  #order;
  #request;
  #token;
  #leaseMs; // as granted last
  #maxUntil;
  #extendAt = Infinity;
  #alarm = new Alarm(() => this.#tend());
  /**
   * The extension under way; resolves when it is over.
   *
   * @type {Promise<void> | null}
   */
  #extending = null;
  /**
   * The connections that a tied lock may be on: the server moves it with every acquire or extend, whether or not the
   * response arrives.
   *
   * @type {Set<Connection> | null}
   */
  #carriers;
  #drops = 0; // how many of them have ended
  #detached = false;
  /** @type {Promise<void> | null} */
  #release = null;
  #unsure = false;
  #hints;
  // Made when somebody asks: most locks come and go without, and these cost more than all the rest.
  /** @type {AbortController | null} */
  #controller = null;
  /** @type {HoldfastError | null} */
  #error = null;
  #over = false;
  #unfollow = () => {};

  /**
   * @param {import("./core.js").Core} core
   * @param {import("./options.js").Order} order
   * @param {import("./wire.js").Request} request that was granted
   * @param {import("./connection.js").Answer & { reply: import("./wire.js").Reply }} answer
   */
  constructor(core, order, request, { connection, reply, since, heard }) {
    const { token = 0n, leaseMs = 0 } = reply;
    this.#core = core;
    this.#order = order;
    this.#request = request;
    this.#token = token;
    this.#leaseMs = leaseMs;
    this.#maxUntil = heard + order.maxHoldMs;
    this.#carriers = this.#tied ? new Set([connection]) : null;
    this.until = Math.min(since + leaseMs, this.#maxUntil);
    const { onContended } = order;
    if (onContended) this.#hints = new Hints((waiters) => this.ended ?? onContended(new Lock(this), waiters));
    core.holds.set(token, this);
    if (order.autoExtend) this.#extendAt = since + leaseMs / 3;
    this.#arm();
  }

  get key() {
    return this.#order.key;
  }

  /** Exact: acquire.js refuses what a number could not hold. */
  get token() {
    return Number(this.#token);
  }

  /** Why it is not held any more, RELEASED or LOST; null while it is. */
  get ended() {
    const { key, token } = this;
    if (this.#over) this.#error ??= new HoldfastError("RELEASED", `lock "${key}" (token ${token}) is released`, { key, token });
    return this.#error;
  }

  get signal() {
    return this.#aborter.signal;
  }

  get #aborter() {
    if (!this.#controller) {
      this.#controller = new AbortController();
      if (this.#over) this.#controller.abort(this.ended);
    }
    return this.#controller;
  }

  /** Looks at the clock itself, which tells the truth also after a turn of the event loop that took too long. */
  get held() {
    if (!this.#over && now() >= this.until) this.#expire();
    return !this.#over;
  }

  /**
   * Lets the lock's signal abort with another one too.
   *
   * @param {AbortSignal | undefined} signal
   */
  follow(signal) {
    if (!signal || this.#over) return;
    const abort = () => this.#aborter.abort(signal.reason);
    if (signal.aborted) return abort();
    signal.addEventListener("abort", abort);
    this.#unfollow = () => signal.removeEventListener("abort", abort);
  }

  // Its end.

  #expire() {
    if (this.until < this.#maxUntil) return this.lose("expired");
    this.lose("max-hold");
    this.#core.giveBack(this.#request, this.#token); // the server's lease may run on
  }

  /**
   * The server said that it took the lock away.
   *
   * @param {string} letter
   */
  taken(letter) {
    this.lose(PUSHED_REASONS[letter] ?? "denied");
  }

  /** @param {LostReason} reason */
  lose(reason) {
    if (this.#over) return;
    const error = lostError(this.key, this.token, reason);
    this.#end(error);
    this.#core.tell("lost", error);
    const { onLost } = this.#order;
    if (onLost) queueMicrotask(() => onLost(error));
  }

  /** @param {HoldfastError | null} error null: released */
  #end(error) {
    this.#over = true;
    this.#error = error;
    if (this.#core.holds.get(this.#token) === this) this.#core.holds.delete(this.#token); // else a later handle is there
    this.#alarm.set(Infinity);
    this.#unfollow();
    this.#controller?.abort(this.ended);
  }

  /** @returns {Promise<void>} the same one for each call, unless the first could not reach anybody */
  release() {
    this.#release ??= this.#giveUp();
    return this.#release;
  }

  /** Releases the lock in the background, also while the client closes. */
  abandon() {
    if (this.#over) return;
    this.#end(null);
    this.#core.giveBack(this.#request, this.#token);
  }

  async #giveUp() {
    const { key, token } = this;
    if (!this.held && this.ended?.code === "LOST") {
      // By the server's clock it may be held for a little longer.
      if (this.ended.reason === "expired") this.#core.giveBack(this.#request, this.#token);
      throw this.ended;
    }
    if (!this.#over) this.#end(null);
    const { releasing } = this.#core;
    releasing.add(this.#token);
    const { held } = await this.#core.release(this.#request, this.#token, { unsure: this.#unsure }).catch((error) => {
      this.#unsure = true;
      this.#release = null;
      throw error;
    }).finally(() => releasing.delete(this.#token));
    if (!held) throw lostError(key, token, "denied");
  }

  // Its lease.

  /**
   * Replaces the options that do not reach the server: automatic extension and onLost.
   *
   * @param {import("./options.js").Order} order
   */
  adopt(order) {
    this.#order = order;
    if (!order.autoExtend) this.#extendAt = Infinity;
    this.#arm();
  }

  #arm() {
    if (!this.#over) this.#alarm.set(Math.min(this.until, this.#extendAt));
  }

  #tend() {
    if (!this.held) return;
    if (now() >= this.#extendAt) this.#extendItself();
    this.#arm();
  }

  async #extendItself() {
    this.#extendAt = Infinity; // an extension that succeeds sets the next
    const tryMs = Math.min(Math.max(this.#leaseMs / 6, LEAST_TRY_MS), TRY_MS);
    const trip = new Trip(this.#core, { until: this.until, patient: true, background: true });
    try {
      await this.#extendInTurn(trip, this.#request.leaseMs ?? 0, tryMs);
    } catch {
      // The lease goes on to its end, unless a later try succeeds.
      if (this.#order.autoExtend) this.#extendAt = now() + tryMs;
      this.#arm();
    } finally {
      trip.end();
    }
  }

  /**
   * @param {number} leaseMs
   * @param {AbortSignal | undefined} signal
   */
  async extend(leaseMs, signal) {
    const trip = new Trip(this.#core, { signal, until: this.until, patient: true });
    try {
      await this.#extendInTurn(trip, leaseMs, TRY_MS);
    } catch (error) {
      throw this.held ? error : this.ended;
    } finally {
      trip.end();
    }
  }

  /**
   * Of two extensions that overlap nobody could tell which lease is the one that stands.
   *
   * @param {Trip} trip
   * @param {number} leaseMs
   * @param {number} tryMs
   */
  async #extendInTurn(trip, leaseMs, tryMs) {
    while (this.#extending) {
      const other = this.#extending;
      await trip.wait(Infinity, (done) => void other.then(() => done(undefined)));
      trip.check();
    }
    trip.check();
    if (!this.held) throw this.ended;
    const work = this.#extend(trip, leaseMs, tryMs);
    const over = work.then(() => {}, () => {});
    this.#extending = over;
    try {
      await work;
    } finally {
      this.#extending = null;
    }
  }

  /**
   * @param {Trip} trip
   * @param {number} leaseMs
   * @param {number} tryMs
   */
  async #extend(trip, leaseMs, tryMs) {
    trip.until = this.until;
    const left = Math.max(Math.ceil(this.#maxUntil - now()), 1);
    const wanted = left < (leaseMs || this.#leaseMs) ? left : leaseMs;
    const request = { op: /** @type {"E"} */ ("E"), key: this.key, token: this.#token, leaseMs: wanted };
    let drops = 0;
    const { reply, sent } = await trip.ask(request, {
      tryMs,
      // If the new lease is the shorter one, nobody knows from now on which of the two stands.
      sent: (on, call) => {
        this.until = Math.min(this.until, call.sent + (wanted || on.welcome.defaultLeaseMs || 0));
        trip.until = this.until;
        this.#arm();
        drops = this.#addCarrier(on);
      },
    });
    if (reply.status === "N") this.lose("denied");
    if (!this.held) {
      if (reply.status === "E" && this.ended?.code === "LOST") this.#core.giveBack(this.#request, this.#token);
      throw this.ended;
    }
    this.#leaseMs = reply.leaseMs ?? 0;
    this.#request = { ...this.#request, leaseMs };
    this.until = Math.min(sent + this.#leaseMs, this.#maxUntil);
    if (this.#order.autoExtend) this.#extendAt = this.until < this.#maxUntil ? sent + this.#leaseMs / 3 : Infinity;
    this.#arm();
    this.#moored(drops);
  }

  // Its connection.

  /** @param {number} waiters */
  contended(waiters) {
    this.#hints?.hear(waiters);
  }

  /** Whether it matters on which connection the lock is: it is bound to it, or its holder hears over it that others wait. */
  get #tied() {
    return this.#order.bound || this.#order.onContended !== undefined;
  }

  /**
   * A connection has ended, or does not lead to the active any more. A lock that is tied to it is moved to another one, by
   * asking again with its ticket. For one that is bound there is little time: the server keeps it for its reattach grace.
   *
   * @param {Connection} connection
   */
  async adrift(connection) {
    if (!this.#carriers?.delete(connection) || this.#over) return;
    this.#drops++;
    if (this.#detached) return;
    this.#detached = true;
    const until = this.#order.bound ? Math.min(now() + this.#core.settings.boundGraceMs, this.until) : this.until;
    const trip = new Trip(this.#core, { until, patient: true, background: true });
    try {
      const flags = (this.#request.flags ?? 0) | TRY | RETRY;
      while (this.#detached && !this.#over) {
        let drops = 0;
        const answer = await trip.ask({ ...this.#request, flags, waitMs: 0 }, { sent: (on) => (drops = this.#addCarrier(on)) });
        if (answer.reply.status === "A" && answer.reply.token === this.#token) {
          this.#moored(drops);
          continue;
        }
        if (answer.reply.status === "A") this.#core.giveBack(this.#request, answer.reply.token ?? 0n);
        this.lose("denied");
      }
    } catch {
      if (this.#detached && this.#order.bound) this.lose("disconnected");
    } finally {
      trip.end();
    }
  }

  /**
   * @param {Connection} connection on which an acquire or extend was just sent
   * @returns {number} the argument for #moored
   */
  #addCarrier(connection) {
    const drops = this.#drops;
    this.#carriers?.add(connection);
    if (connection.ended) this.adrift(connection);
    return drops;
  }

  /** @param {number} drops #drops when the confirmed request was sent: the lock may be on a carrier that has ended since */
  #moored(drops) {
    if (drops === this.#drops) this.#detached = false;
  }
}
