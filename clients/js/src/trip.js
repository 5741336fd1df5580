import { after, now, Pauses } from "./clock.js";
import { closedError, HoldfastError, serverError } from "./errors.js";
import { FAILOVER_MS } from "./roster.js";

/** @typedef {import("./connection.js").Connection} Connection */
/** @typedef {import("./connection.js").Answer} Answer */
/** @typedef {import("./connection.js").Call} Call */

/** What a wait comes to if nothing else: its time was over, or the trip. */
export const LATE = Symbol("late");
export const STOPPED = Symbol("stopped");

/** How long an answer is waited for before another connection is tried. */
export const TRY_MS = 1000;

const RETRY_MS = 200;

/** A process that comes to itself so much later than it wanted to has given no node the chance to answer. */
const STOOD_STILL_MS = 250;
const MAX_EXCUSES = 5;

/**
 * How long nodes may answer without serving before an operation gives up: several times what a failover takes. An acquire
 * that was to wait for less gives up sooner, but not before FAILOVER_MS.
 */
const NO_ACTIVE_MS = 10_000;

/**
 * A request that was under way for so long before it failed starts a new story: it was not what ended the connection, and
 * it was served. A standby redirects at once; who is redirected after a second waited in line at an active.
 */
const STEADY_DROPPED_MS = 250;
const STEADY_MOVED_MS = 1000;

const DROP_PAUSE_MS = 20;

/** Server errors that may pass: a limit is reached, unavailable for now. */
export const PASSING = [5, 6];

/**
 * The way of one operation from node to node until one serves it. It waits for one thing at a time, and what ends it
 * (its caller's signal, the end of the client) ends that wait.
 */
export class Trip {
  /** Ends it too. */
  until;
  /** Failures do not end it. */
  patient;
  /** A request was sent whose outcome nobody knows. */
  unsure = false;

  #core;
  #signal;
  #background;
  #wake = () => {};
  #searchMs;
  #excuses; // how often the end is put off because this process stood still

  #pauses = new Pauses();
  #since = Infinity; // since when no node has served
  #anew = -Infinity; // when its patience began anew because this process stood still, as it may once
  #drops = 0; // connections that were lost with the request
  #failuresBefore; // Roster.failures when they began to count

  /**
   * @param {import("./core.js").Core} core
   * @param {object} how
   * @param {AbortSignal} [how.signal]
   * @param {number} [how.until]
   * @param {number} [how.waitMs] what an acquire may wait in line
   * @param {boolean} [how.patient]
   * @param {boolean} [how.background] it does not keep the process alive, and goes on while the client closes
   * @param {boolean} [how.excused] `until` is put off if this process stood still
   */
  constructor(core, { signal, until = Infinity, waitMs = Infinity, patient = false, background = false, excused = false } = {}) {
    this.#core = core;
    this.#signal = signal;
    this.#background = background;
    this.#searchMs = Math.min(Math.max(waitMs, FAILOVER_MS), NO_ACTIVE_MS);
    this.#excuses = excused ? MAX_EXCUSES : 0;
    this.#failuresBefore = core.roster.failures;
    this.until = until;
    this.patient = patient;
    core.began(this, background);
    signal?.addEventListener("abort", this.stop);
  }

  /** Must be called once the operation has an outcome. */
  end() {
    this.#signal?.removeEventListener("abort", this.stop);
    this.#core.finished(this, this.#background);
  }

  /** Ends the present wait. */
  stop = () => {
    if (this.stopped) this.#wake();
  };

  get #closed() {
    return this.#background ? this.#core.roster.closed : this.#core.closing;
  }

  get stopped() {
    return this.#closed || this.#signal?.aborted === true;
  }

  /** Throws why the trip was stopped, if it was. */
  check() {
    this.#signal?.throwIfAborted();
    if (this.#closed) throw closedError();
  }

  /**
   * Waits until `begin`'s callback is called, and resolves with what that is given; with LATE after `ms`, or with STOPPED.
   *
   * @template T
   * @param {number} ms
   * @param {(done: (value: T) => void) => void | (() => void)} begin returns what calls it off
   * @returns {Promise<T | typeof LATE | typeof STOPPED>}
   */
  wait(ms, begin) {
    if (this.stopped) return Promise.resolve(STOPPED);
    return new Promise((resolve) => {
      /** @type {void | (() => void)} */
      let callOff;
      /** @param {T | typeof LATE | typeof STOPPED} value */
      const done = (value) => {
        this.#wake = () => {};
        cancel();
        callOff?.();
        resolve(value);
      };
      const cancel = after(ms, () => done(LATE));
      this.#wake = () => done(STOPPED);
      callOff = begin(done);
    });
  }

  /**
   * Puts the end off for another try if this process, rather than a node, is late.
   *
   * @param {number} due when it wanted to go on
   */
  #excuse(due) {
    if (this.#excuses === 0 || now() - due < STOOD_STILL_MS) return;
    this.#excuses--;
    this.until = Math.max(this.until, now() + TRY_MS);
  }

  /**
   * Sleeps, or waits for the roster to change, as long as the trip lasts.
   *
   * @param {number} ms
   * @param {{ orChange?: boolean }} how
   */
  async #sleep(ms, { orChange = false } = {}) {
    const left = this.until - now();
    const outcome = await this.wait(Math.max(Math.min(ms, left), 0), (done) => {
      return orChange ? this.#core.roster.onChange(() => done(undefined)) : undefined;
    });
    this.check();
    if (outcome !== LATE || left > ms) return;
    this.#excuse(this.until);
    if (now() >= this.until) throw this.noActive();
  }

  noActive() {
    const { roster } = this.#core;
    const { refusal } = roster;
    if (refusal instanceof HoldfastError) return refusal;
    return new HoldfastError("NO_ACTIVE", `no active node: ${roster.describe()}`, { cause: refusal ?? undefined });
  }

  /**
   * A usable connection, waited for where there is none.
   *
   * @returns {Promise<Connection>}
   */
  async route() {
    const { roster } = this.#core;
    for (;;) {
      this.check();
      const connection = roster.pick();
      if (connection) return connection;
      if (this.#core.closing) throw closedError(); // what works on in the background has nobody left to ask
      this.#since = Math.min(this.#since, now());
      this.#judge(roster.answering);
      const left = (roster.answering ? Math.max(this.#since + this.#searchMs - now(), 0) : roster.failoverMs(this.#anew)) || Infinity;
      const due = now() + left;
      await roster.search.during(() => this.#sleep(left, { orChange: true }));
      if (this.#anew > 0 || now() - due < STOOD_STILL_MS) continue; // only once: a process may always be late
      this.#since = Infinity;
      this.#anew = now();
    }
  }

  /**
   * Throws if the trip is to be given up: every registered connection has been tried, or those that stand have not served
   * for long.
   *
   * @param {boolean} answering
   */
  #judge(answering) {
    const { roster } = this.#core;
    if (roster.refusal) throw this.noActive();
    if (this.patient) return;
    const tried = answering
      ? now() - this.#since >= this.#searchMs
      : roster.failures - this.#failuresBefore >= roster.configured && roster.failoverMs(this.#anew) === 0 && !roster.untried;
    if (tried) throw this.noActive();
  }

  /** Lets a moment pass before a node is asked again that serves nobody for now. */
  async pause() {
    this.#since = Math.min(this.#since, now());
    this.#judge(true);
    await this.#sleep(this.#pauses.next());
  }

  /**
   * Acts on an answer that sends the operation elsewhere.
   *
   * @param {Answer} answer
   */
  redirect({ connection, reply, sent }) {
    this.#forgive(sent, STEADY_MOVED_MS);
    this.#core.roster.moved(connection, reply?.address, reply?.node);
  }

  /**
   * Counts a connection that was lost with the request; it is over once as many were as are registered. Connections to one
   * node often end together: the next try comes a moment later, so as not to be wasted on one that is about to end.
   *
   * @param {Answer} answer
   */
  async dropped({ sent }) {
    this.#forgive(sent, STEADY_DROPPED_MS);
    this.#drops++;
    if (!this.patient && this.#drops >= this.#core.roster.configured) throw this.noActive();
    if (this.#core.roster.pick()) await this.#sleep(DROP_PAUSE_MS);
  }

  /**
   * Forgets past troubles if the request was under way for long.
   *
   * @param {number} sent
   * @param {number} longMs
   */
  #forgive(sent, longMs) {
    if (now() - sent < longMs) return;
    this.#pauses = new Pauses();
    this.#drops = 0;
    this.#since = Infinity;
    this.#anew = -Infinity;
    this.#failuresBefore = this.#core.roster.failures;
  }

  /**
   * Asks until a node that serves has answered, again every 200 ms or, where an answer does not come, on the next
   * connection after `tryMs`. For requests that may be repeated.
   *
   * @param {import("./wire.js").Request} request
   * @param {object} how
   * @param {number} [how.tryMs]
   * @param {(connection: Connection, call: Call) => void} [how.sent] is called after each sending
   * @returns {Promise<Answer & { reply: import("./wire.js").Reply }>}
   */
  async ask(request, { tryMs = TRY_MS, sent } = {}) {
    for (;;) {
      const connection = await this.route();
      const began = now();
      /** @type {Call | undefined} */
      let call;
      const patienceMs = Math.min(tryMs, Math.max(this.until - began, 0));
      const answer = await this.wait(patienceMs, (done) => {
        call = connection.send(request, done);
        sent?.(connection, call);
      });
      if (typeof answer === "symbol") {
        this.unsure = true;
        if (call) this.#core.disown(call);
        this.check();
        this.#excuse(began + patienceMs);
        if (now() >= this.until) throw this.noActive();
        connection.doubt();
        continue;
      }
      const { reply } = answer;
      if (reply?.status === "M") {
        if (reply.inDoubt) this.unsure = true;
        this.redirect(answer);
      } else if (reply && reply.status !== "X") {
        return { ...answer, reply };
      } else if (!reply) {
        this.unsure = true;
        await this.dropped(answer); // there may be a next active in a moment
      } else {
        if (!PASSING.includes(reply.code ?? 0)) throw serverError(reply, request.key);
        await this.#sleep(began + RETRY_MS - now());
      }
    }
  }
}
