import { now, runningTime } from "./clock.js";
import { closedError, HoldfastError, lostError, serverError } from "./errors.js";
import { Hold } from "./hold.js";
import { stopMs } from "./lease.js";
import { newTicket } from "./ticket.js";
import { Retry, Trip, UNAVAILABLE } from "./trip.js";
import { BOUND, CONTENDED, RESIZE, RETRY, SHARED, TRY, VALUE, WEIGHT } from "./wire.js";

/** @typedef {import("./connection.js").Answer} Answer */
/** @typedef {import("./connection.js").Call} Call */
/** @typedef {import("./wire.js").Request} Request */

/** How much later than the end of the wait the server's word of it may come. */
export const ANSWER_MS = 1000;

/**
 * How long a grant waits for the notice that a conflicting lock was lost. The notice has the reason, and the grant may have
 * overtaken it on another connection.
 */
const NOTICE_MS = 100;

const LIMIT = 5;

/** How a grant can be lost before it arrives. */
const EARLY_LOSSES = {
  denied: "the key was granted again", disconnected: "the connection was silent for too long", expired: "the lease was over",
};

/**
 * Takes a lock. After an error the request is withdrawn.
 *
 * @param {import("./core.js").Core} core
 * @param {import("./options.js").Order} order
 * @param {object} how
 * @param {boolean} [how.patient] an unlimited wait outlasts an outage even before it has reached a queue
 * @param {boolean} [how.continues] it is part of a wait that has reached a node, so it outlasts an outage until its limit
 * @returns {Promise<Hold>}
 */
export async function acquire(core, order, { patient = core.settings.patience, continues = false } = {}) {
  order.signal?.throwIfAborted();
  if (core.closing) throw closedError(`acquire "${order.key}"`);
  const acquisition = new Acquisition(core, order, { patient, continues });
  try {
    return await acquisition.run();
  } finally {
    acquisition.end();
  }
}

/** One acquire on its way. */
class Acquisition {
  #core;
  #order;
  #trip;
  #until = Infinity; // when the wait is over, in running time; a new wait begins when a node is asked
  /** @type {Request} */
  #request;
  /**
   * The last sending, while it may still be granted or hold its place.
   *
   * @type {Answer["connection"] | null}
   */
  #open = null;
  /**
   * The connection of a request that went unanswered, until a cleanup has taken the ticket over. Its node may have granted
   * that request, whatever another responds.
   *
   * @type {Answer["connection"] | null}
   */
  #unanswered = null;
  #asked = 0; // how often the request was sent
  #lost = false; // a sending was lost with its connection, or redirected in doubt
  #stalledTries = 0; // requests whose connection stalled, and which may yet arrive
  #confirming = false; // it has been repeated because its grant was late

  /**
   * @param {import("./core.js").Core} core
   * @param {import("./options.js").Order} order
   * @param {{ patient: boolean, continues: boolean }} how
   */
  constructor(core, order, { patient, continues }) {
    const { key, owner, leaseMs, waitMs, slots, weight, resize, value, shared, bound, ticket, onContended, signal, resource } = order;
    this.#core = core;
    this.#order = order;
    this.#trip = new Trip(core, { signal, waitMs, patient: patient && waitMs === Infinity, acquiring: true });
    this.#request = {
      op: "A", key, owner, leaseMs, value, weight, resource, slots: slots === 1 ? 0 : slots,
      flags:
        (waitMs === 0 ? TRY : 0) | (shared ? SHARED : 0) | (bound ? BOUND : 0) | (onContended ? CONTENDED : 0) |
        (resize ? RESIZE : 0) | (value ? VALUE : 0) | (weight > 1 ? WEIGHT : 0) |
        (ticket ? RETRY : 0), // it may have been sent by somebody else
      named: ticket !== undefined,
      ticket: ticket ?? newTicket(), // names the attempt: a repeat never queues twice, nor takes a second grant
      waitMs: 0, repeated: false, // each try sets these on its copy; adding properties to a copy is slow in V8
    };
    if (continues && waitMs > 0) {
      this.#trip.patient = true;
      this.#until = this.#trip.deadline = runningTime() + waitMs;
    }
  }

  end() {
    this.#trip.end();
  }

  async run() {
    try {
      return await this.#trip.repeat((connection) => this.#try(connection));
    } catch (error) {
      const connection = this.#open ?? this.#unanswered;
      if (connection) this.#core.abandon(connection, null, this.#request);
      throw this.#explain(/** @type {HoldfastError} */ (error));
    }
  }

  /**
   * @param {Answer["connection"]} connection
   * @returns {Promise<Hold | Retry>}
   */
  async #try(connection) {
    const began = runningTime();
    // It is for the queue: however short it is, a client that has just been made may connect.
    if (this.#until === Infinity && this.#order.waitMs > 0) this.#until = this.#trip.deadline = began + this.#order.waitMs;
    if (this.#asked > 0 && began >= this.#until) {
      throw this.#notGrantedInOutage(new HoldfastError("NO_ACTIVE", "no active node: the wait ended before the request could be retried"));
    }
    // Rounded up, as 0 would mean for ever.
    const waitMs = this.#until === Infinity ? 0 : Math.max(Math.ceil(this.#until - began), 1);
    const request = { ...this.#request, waitMs };
    this.#request.flags = (request.flags ?? 0) | RETRY; // from now on it may have been sent before

    /** @type {Call | undefined} */
    let call;
    /** @type {Hold | Retry | HoldfastError | undefined} */
    let granted;
    /** @type {{ answer: Answer, drop: () => void } | undefined} */
    let postponed;
    const outcome = await this.#trip.wait(this.#until + ANSWER_MS - began, (done) => {
      // A grant becomes a lock at once: the next thing that the node says may be that it is lost.
      const settle = (/** @type {Answer} */ answer) => {
        if (answer.reply?.status === "A") granted = this.#granted(answer);
        request.repeated = granted instanceof Retry;
        done(granted ?? answer);
        return granted instanceof Hold ? granted : undefined;
      };
      call = connection.send(request, (answer) => {
        if (this.#awaitsNotice(answer)) postponed = { answer, drop: this.#core.postpone(answer, () => this.#awaitsNotice(answer), settle) };
        else settle(answer);
      });
      this.#open = connection;
      this.#asked++;
    });
    if (typeof outcome === "symbol") {
      if (granted instanceof Hold) {
        granted.abandon(); // it arrived after the wait had ended, in the same turn
      } else if (postponed) {
        const { reply, since } = postponed.answer;
        postponed.drop();
        if (!this.#core.closing) this.#core.byKey.displace(this.#order, Number(reply?.token), reply?.resource, since); // the grant still proves the loss
        this.#core.refuse(this.#request, postponed.answer);
        this.#open = null;
      } else if (call) {
        this.#core.abandon(connection, call, this.#request, this.#unanswered !== null);
        this.#open = this.#unanswered = null;
      }
      this.#trip.check();
      throw new HoldfastError("NO_ACTIVE", `no active node: ${connection.name}: no response`); // #explain makes it the cause
    }
    if (outcome instanceof Hold) return this.#handOver(outcome);
    if (outcome instanceof Error) throw outcome;
    return outcome instanceof Retry ? outcome : this.#conclude(outcome);
  }

  /**
   * Whether the response is a grant that has to wait. It keeps at least half of its time.
   *
   * @param {Answer} answer
   * @returns {boolean}
   */
  #awaitsNotice({ connection, reply, since, heard }) {
    if (reply?.status !== "A" || !this.#core.byKey.expectsNotice(this.#order, Number(reply.token), reply.resource)) return false;
    const validMs = Math.min(reply.leaseMs ?? 0, this.#order.bound ? connection.windowMs : Infinity);
    return now() < Math.min(heard + NOTICE_MS, since + validMs / 2) && runningTime() < this.#until + ANSWER_MS / 2;
  }

  /**
   * @param {Answer} answer
   * @returns {Hold | Retry | HoldfastError}
   */
  #granted(answer) {
    const { connection, since, heard } = answer;
    const reply = /** @type {import("./wire.js").Reply} */ (answer.reply);
    const { token = 0n, leaseMs = 0 } = reply;
    const { key } = this.#order;
    // The server may have seen the connection end, and the grace expire, since it made a grant that is this old.
    const unconfirmed = this.#order.bound && heard >= since + connection.windowMs;
    if (unconfirmed && !this.#confirming) {
      this.#confirming = this.#lost = true;
      return new Retry(answer);
    }
    this.#open = null;
    const valid = token <= Number.MAX_SAFE_INTEGER && !unconfirmed && !this.#isOver(leaseMs, since + leaseMs - heard);
    const admitted = valid && this.#core.byKey.displace(this.#order, Number(token), reply.resource, since);
    if (admitted) return new Hold(this.#core, this.#order, this.#request, { ...answer, reply });
    this.#core.decline(this.#request, token, connection);
    if (token > Number.MAX_SAFE_INTEGER) {
      return new HoldfastError("SERVER", `"${key}": token ${token} is larger than a number can hold exactly`, { key });
    }
    const reason = valid ? "denied" : unconfirmed ? "disconnected" : "expired";
    const cause = lostError(key, Number(token), reason);
    return new HoldfastError("NOT_ACQUIRED", `"${key}" not acquired: ${EARLY_LOSSES[reason]} before the grant arrived`, { cause, key });
  }

  /**
   * Whether a grant would count as expired at once.
   *
   * @param {number} leaseMs
   * @param {number} leftMs of it on arrival
   */
  #isOver(leaseMs, leftMs) {
    return leftMs <= (this.#order.autoExtend ? stopMs(leaseMs) : 0);
  }

  /**
   * An abort that came right behind the grant counts: its caller may not look at the lock any more.
   *
   * @param {Hold} hold
   */
  #handOver(hold) {
    if (!this.#order.signal?.aborted) return hold;
    hold.abandon();
    throw this.#order.signal.reason;
  }

  /**
   * Notes what a try without a grant may have left on the server. Throws if the node has decided it.
   *
   * @param {Answer} answer
   * @returns {Retry}
   */
  #conclude(answer) {
    const { reply } = answer;
    // It may have a queue position, which outlasts an outage.
    if ((!reply || reply.status === "M") && this.#order.waitMs > 0) this.#trip.patient = true;
    if (!reply || reply.inDoubt) this.#unanswered = answer.connection;
    // Only a delayed copy of an earlier try can replace a request whose ticket was generated.
    // With a caller's ticket, each try that has stalled may do so once.
    if (!reply || reply.inDoubt || (reply.replaced && (!this.#request.named || this.#stalledTries > 0))) {
      if (!reply && answer.connection.silent) this.#stalledTries++;
      if (reply?.replaced) this.#stalledTries--;
      this.#lost = true;
    } else if (reply.status === "M") {
      // A waiter keeps its queue position through a redirect; a try has none.
      if (this.#order.waitMs === 0 && !this.#lost) this.#open = null;
    } else if (reply.status !== "X") {
      this.#open = null;
      const holder = reply.detail ? ` (holder: ${JSON.stringify(reply.detail)})` : "";
      const disabled = reply.resource && ` (resource ${JSON.stringify(reply.resource)} is disabled: ${reply.disabledFor})`;
      throw this.#notGranted(reply.status === "C" ? this.#withdrawn() : undefined, disabled || holder);
    } else if (reply.code !== UNAVAILABLE && (reply.code !== LIMIT || this.#asked === 1)) {
      this.#open = null; // a limit can apply before the ticket of an earlier sending is looked up
    }
    return new Retry(answer);
  }

  /** Why a node may withdraw an acquire that nobody has aborted. */
  #withdrawn() {
    return `an operator took it out of the line${this.#request.named ? ", or its ticket was used anew" : ""}`;
  }

  /**
   * @param {string} [why]
   * @param {string} [detail]
   */
  #notGranted(why, detail = "") {
    const { key, waitMs } = this.#order;
    why ??= waitMs === 0 ? "it is taken" : `not granted within ${waitMs} ms`;
    return new HoldfastError("NOT_ACQUIRED", `"${key}" not acquired: ${why}${detail}`, { key });
  }

  /**
   * A wait that ends while the next active is looked for was not long enough, if a node has had the request.
   *
   * @param {HoldfastError} error
   */
  #explain(error) {
    if (error.code !== "NO_ACTIVE" || runningTime() < this.#until) return error;
    return this.#notGrantedInOutage(error);
  }

  /** @param {HoldfastError} cause */
  #notGrantedInOutage(cause) {
    return Object.assign(this.#notGranted(undefined, `: ${cause.message}`), { cause });
  }
}
