import { afterRunning, now, Pauses, runningTime } from "./clock.js";
import { closedError, HoldfastError, serverError } from "./errors.js";
import { FAILOVER_MS, TryLimit } from "./failover.js";

/** @typedef {import("./connection.js").Connection} Connection */
/** @typedef {import("./connection.js").Answer} Answer */
/** @typedef {import("./connection.js").Call} Call */

/** What a wait comes to if nothing else: its time was over, or the trip. */
export const LATE = Symbol("late");
export const STOPPED = Symbol("stopped");

/** How long an answer is waited for before another connection is tried. */
export const TRY_MS = 1000;

export const RETRY_MS = 200;

/**
 * How long nodes may answer without serving before an operation gives up: several times what a failover takes. An acquire
 * that was to wait for less gives up sooner: see failover.js.
 */
export const NO_ACTIVE_MS = 10_000;

/**
 * A request that was under way for so long before it failed starts a new story: it was not what ended the connection, and
 * it was served. A standby redirects at once; who is redirected after a second waited in line at an active.
 */
const STEADY_DROPPED_MS = 250;
const STEADY_MOVED_MS = 1000;

const DROP_PAUSE_MS = 20;

/** Server errors that may pass: a limit is reached, unavailable for now. */
export const PASSING = [5, 6];

export const UNAVAILABLE = 6;

const doNothing = () => {};

/** The outcome of a try that has to be repeated. */
export class Retry {
  /**
   * @param {Pick<Answer, "connection" | "reply" | "sent">} answer
   * @param {boolean} [late] the response has not arrived in time
   */
  constructor({ connection, reply, sent }, late = false) {
    this.connection = connection;
    this.reply = reply;
    this.sent = sent;
    this.late = late;
  }
}

/**
 * The response, unless there is none or it is a redirect or an error.
 *
 * @param {Answer} answer
 */
export const decision = ({ reply }) => (reply && reply.status !== "M" && reply.status !== "X" ? reply : null);

/**
 * The way of one operation from node to node until one serves it. It waits for one thing at a time, and what ends it
 * (its caller's signal, the end of the client) ends that wait.
 */
export class Trip {
  /** Ends it too. */
  until;
  /** Like `until`, but in running time. For an acquire it is the caller's limit, otherwise the client's own. */
  deadline;
  /** Failures do not end it. An acquire warns instead. */
  patient;
  /** A request was sent whose outcome nobody knows. */
  unsure = false;
  /** How long each try waits for its response; 0 = TRY_MS, doubling. */
  tryMs = 0;
  /** From then on, a renewal leaves a backlog for a connection that has caught up. */
  hurryAt = Infinity;
  /**
   * It is a cleanup, which is not repeated until a later request has overtaken it. There may be thousands, and their repeats
   * would keep a slow link from catching up.
   */
  waitsForBacklog = false;
  /** Called before each try. It may throw. */
  guard = () => {};

  #core;
  #signal;
  #background;
  #acquiring;
  #urgent;
  #wake = () => {};
  #searchMs;
  #tryLimit; // null unless it is an acquire with a limit

  #pauses = new Pauses();
  #since = Infinity; // since when no node has served, in running time
  #servedAt = now(); // or when it began
  #drops = 0; // connections that were lost with the request; see #dropped
  #droppedAt = -Infinity; // when the last of them was counted
  #late = 0; // requests that were not answered in time
  #backloggedSince = 0; // of the try that has just left a backlog; 0 = none
  #failuresBefore; // Roster.failures when they began to count

  /**
   * @param {import("./core.js").Core} core
   * @param {object} how
   * @param {AbortSignal} [how.signal]
   * @param {number} [how.until]
   * @param {number} [how.deadline]
   * @param {number} [how.waitMs] what an acquire may wait in line
   * @param {boolean} [how.patient]
   * @param {boolean} [how.background] it does not keep the process alive, and goes on while the client closes
   * @param {boolean} [how.acquiring] a limit ends it, and an unavailable node is asked again with backoff
   * @param {boolean} [how.urgent] a release, extension or cleanup: it cannot wait for the reconnect interval
   */
  constructor(core, {
    signal, until = Infinity, deadline = Infinity, waitMs = Infinity, patient = false, background = false, acquiring = false,
    urgent = false,
  } = {}) {
    this.#acquiring = acquiring;
    this.#urgent = urgent;
    this.#core = core;
    this.#signal = signal;
    this.#background = background;
    this.#searchMs = Math.min(Math.max(waitMs, FAILOVER_MS), NO_ACTIVE_MS);
    this.#tryLimit = waitMs < Infinity ? new TryLimit(core.roster, Math.min(waitMs, NO_ACTIVE_MS)) : null;
    this.#failuresBefore = core.roster.failures;
    this.until = until;
    this.deadline = deadline;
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
   * Waits until `begin`'s callback is called, and resolves with what that is given; with LATE after `ms` of running time
   * or at `until`, or with STOPPED.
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
        this.#wake = doNothing;
        cancel();
        callOff?.();
        resolve(value);
      };
      const cancel = afterRunning(ms, () => done(LATE), this.until);
      // V8 allocates a function that is assigned directly to a property in the old generation. From there it would keep the
      // whole operation alive until a full garbage collection.
      const wake = () => done(STOPPED);
      this.#wake = wake;
      callOff = begin(done);
    });
  }

  get #leftMs() {
    return Math.min(this.until - now(), this.deadline - runningTime());
  }

  /**
   * Sleeps, or waits for the roster to change, as long as the trip lasts.
   *
   * @param {number} ms
   * @param {{ orChange?: boolean }} how
   */
  async #sleep(ms, { orChange = false } = {}) {
    const outcome = await this.wait(Math.max(Math.min(ms, this.#leftMs), 0), (done) => {
      return orChange ? this.#core.roster.onChange(() => done(undefined)) : undefined;
    });
    this.check();
    if (outcome === LATE && this.#leftMs <= 0) throw this.noActive();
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
    const since = this.#backloggedSince;
    this.#backloggedSince = 0;
    for (let isFirst = true; ; isFirst = false) {
      this.check();
      const conflict = this.#acquiring || !roster.clusters.hasPassed ? roster.clusters.conflict : null;
      if (conflict) {
        if (isFirst) conflict.member.want();
        await this.#awaitOneCluster();
        continue;
      }
      const connection = (since && roster.caughtUp(since)) || roster.pick();
      if (connection) return connection;
      if (this.#core.closing) throw closedError(); // what works on in the background has nobody left to ask
      this.#since = Math.min(this.#since, runningTime());
      await (roster.isStarting ? this.#awaitStart() : this.#search(this.#nextCheckMs()));
    }
  }

  /** Waits for a change while the listed addresses lead to two clusters. A call that can give up does so at once. */
  async #awaitOneCluster() {
    if (!this.#acquiring && this.deadline < Infinity) throw this.noActive();
    this.#giveUpUnlessPatient();
    await this.#sleep(Infinity, { orChange: true });
  }

  /** Waits for a change while the client is starting. That time counts towards none of the client's own limits. */
  async #awaitStart() {
    const { deadline } = this;
    const began = runningTime();
    if (!this.#acquiring) this.deadline = Infinity;
    await (this.#core.roster.clusters.isWaiting ? this.#sleep(Infinity, { orChange: true }) : this.#search(Infinity));
    const waitedMs = runningTime() - began;
    this.#since += waitedMs;
    if (!this.#acquiring) this.deadline = deadline + waitedMs;
  }

  /**
   * Looks for the active node until the roster changes.
   *
   * @param {number} ms at most
   */
  async #search(ms) {
    const { roster } = this.#core;
    if (this.#urgent) roster.redial(RETRY_MS); // a failed dial changes the roster, so this asks again
    if (this.#urgent) roster.urgentWaiters++;
    try {
      await roster.search.during(() => this.#sleep(ms, { orChange: true }));
    } finally {
      if (this.#urgent) roster.urgentWaiters--;
    }
  }

  /** How long the search may go on before this is asked again. Throws if it is time to give up. */
  #nextCheckMs() {
    const { roster } = this.#core;
    if (this.#tryLimit && !this.patient) {
      const ms = roster.refusal ? 0 : this.#tryLimit.check(this.#since);
      if (ms === 0) throw this.noActive();
      return ms;
    }
    this.#judge(roster.answering);
    return (roster.answering ? Math.max(this.#since + this.#searchMs - runningTime(), 0) : roster.failover.remainingMs) || Infinity;
  }

  /**
   * Gives up if every registered connection has been tried, or those that stand have not served for long.
   *
   * @param {boolean} answering
   * @param {() => Error} [explain]
   */
  #judge(answering, explain) {
    const { roster } = this.#core;
    if (roster.refusal) throw this.noActive();
    const tried = answering
      ? runningTime() - this.#since >= this.#searchMs
      : roster.failures - this.#failuresBefore >= roster.configured && roster.failover.remainingMs === 0;
    if (tried && !roster.untried) this.#giveUpUnlessPatient(explain);
  }

  /** @param {() => Error} explain */
  #giveUpUnlessPatient(explain = () => this.noActive()) {
    if (!this.patient) throw explain();
    if (this.#acquiring) this.#core.roster.outageLog.report(this.#servedAt, explain);
  }

  /**
   * Lets a moment pass before a node is asked again that serves nobody for now.
   *
   * @param {() => Error} [explain] why no node serves
   */
  async pause(explain) {
    this.#since = Math.min(this.#since, runningTime());
    this.#judge(true, explain);
    await this.#sleep(this.#pauses.next());
  }

  /**
   * Pauses after a refusal as unavailable. If the trip ends instead, its error gives the node's reason.
   *
   * @param {import("./wire.js").Reply} reply
   */
  async #backOff(reply) {
    const explain = () => {
      const cause = serverError(reply, reply.key);
      return new HoldfastError("NO_ACTIVE", cause.message, { cause });
    };
    try {
      await this.pause(explain);
    } catch (error) {
      throw error instanceof HoldfastError && error.code === "NO_ACTIVE" ? explain() : error;
    }
  }

  /**
   * Counts a connection that was lost with the request, and fails in a crash loop: once there are more drops than configured
   * connections. One crash ends all connections to a node, but not at the same time. So those that were open at a drop do not
   * count again, and the next try is delayed to avoid them.
   *
   * @param {Connection} connection
   * @param {number} sent
   */
  async #dropped(connection, sent) {
    this.#forgive(sent, STEADY_DROPPED_MS);
    if (connection.opened >= this.#droppedAt) {
      this.#drops++;
      this.#droppedAt = now();
    }
    if (this.#drops > this.#core.roster.configured) this.#giveUpUnlessPatient();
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
    this.#servedAt = now();
    this.#core.roster.outageLog.served(sent);
    this.#pauses = new Pauses();
    this.#drops = 0;
    this.#droppedAt = -Infinity;
    this.#since = Infinity;
    this.#failuresBefore = this.#core.roster.failures;
  }

  /**
   * The client's retry loop. It calls `attempt` with a connection to the active node until the result is not a Retry.
   *
   * @template T
   * @param {(connection: Connection) => Promise<T | Retry> | T} attempt
   * @returns {Promise<T>}
   */
  async repeat(attempt) {
    for (;;) {
      const connection = await this.route();
      this.guard();
      const outcome = await attempt(connection);
      if (!(outcome instanceof Retry)) return outcome;
      await this.#prepareRetry(outcome);
    }
  }

  /**
   * Waits until the next try is due. Throws if there is to be none.
   *
   * @param {Retry} retry
   */
  async #prepareRetry({ connection, reply, sent, late }) {
    if (late) {
      if (this.#leftMs <= 0) throw this.noActive();
      this.#late++;
      connection.doubt();
    } else if (!reply && (connection.tokenReplaced || connection.superseded)) {
      this.#forgive(sent, STEADY_DROPPED_MS);
      await this.#sleep(DROP_PAUSE_MS); // it does not count as a failure
    } else if (!reply) {
      await this.#dropped(connection, sent);
    } else if (reply.replaced) {
      this.#forgive(sent, STEADY_MOVED_MS);
    } else if (reply.status === "M") {
      this.#forgive(sent, STEADY_MOVED_MS);
      this.#core.roster.moved(connection, reply.address, reply.node);
    } else if (reply.status === "X") {
      if (this.#acquiring && reply.code === UNAVAILABLE) return this.#backOff(reply);
      if (this.#acquiring || !PASSING.includes(reply.code ?? 0)) throw serverError(reply, reply.key);
      await this.#sleep(sent + RETRY_MS - now());
    }
  }

  /**
   * One try of a request that does not queue. Its timeout doubles, or a network slower than the first try would never be
   * heard.
   *
   * @param {Connection} connection
   * @param {Call} call just sent or cancelled; its `settle` gets the outcome, however late that is
   * @param {number} [waitMs] how long the node may keep it
   * @returns {Promise<import("./wire.js").Reply | Retry>}
   */
  async response(connection, call, waitMs = 0) {
    const { settle, sent } = call;
    const since = now();
    /** @type {(ms: number) => Promise<Answer | symbol>} */
    const answerWithin = (ms) => this.wait(Math.min(ms, Math.max(this.#leftMs, 0)), (done) => {
      /** @param {Answer} answer */
      const settleBoth = (answer) => {
        done(answer);
        settle(answer);
      };
      call.settle = settleBoth; // not assigned directly: see `wait`
      return () => void (call.settle = settle);
    });
    let answer = await answerWithin(waitMs + (this.tryMs || TRY_MS * 2 ** Math.min(this.#late, 8)));
    // A timeout that does not double counts from the latest response of the backlog. Otherwise the repeats of thousands of
    // renewals would lengthen that until the locks are lost.
    while (answer === LATE && this.tryMs > connection.stuckMs && this.#leftMs > 0 && connection.isInBacklog(call, since)) {
      if (now() >= this.hurryAt && this.#core.roster.caughtUp(since)) {
        this.#backloggedSince = since;
        break;
      }
      answer = await answerWithin(this.tryMs - connection.stuckMs);
    }
    while (answer === LATE && this.waitsForBacklog && this.#leftMs > 0 && connection.isInBacklog(call, since)) {
      for (const each of this.#core.roster.connections()) each.doubt(); // there is no time to find dead ones in turn
      answer = await answerWithin(TRY_MS);
    }
    if (typeof answer === "symbol") {
      this.unsure = true;
      this.check();
      return new Retry({ connection, reply: null, sent }, true);
    }
    if (!answer.reply || answer.reply.inDoubt) this.unsure = true;
    return (!answer.reply?.replaced && decision(answer)) || new Retry(answer); // a replaced acquire leaves its ticket queued
  }

  /**
   * Repeats a request until the active node has decided it.
   *
   * @param {import("./wire.js").Request} request
   * @returns {Promise<import("./wire.js").Reply>}
   */
  ask(request) {
    return this.repeat((connection) => this.response(connection, connection.send(request, () => {})));
  }
}
