import { randomBytes } from "node:crypto";
import { now } from "./clock.js";
import { closedError, HoldfastError, lostError, serverError } from "./errors.js";
import { Hold } from "./hold.js";
import { Trip } from "./trip.js";
import { BOUND, CONTENDED, RETRY, SHARED, TICKET_BYTES, TRY } from "./wire.js";

/** @typedef {import("./connection.js").Answer} Answer */
/** @typedef {import("./connection.js").Call} Call */
/** @typedef {import("./wire.js").Request} Request */

/** How much later than the end of the wait the server's word of it may come. */
const ANSWER_MS = 1000;

const UNAVAILABLE = 6;
const LIMIT = 5;

/**
 * Takes a lock. After an error nothing is held, and nothing will be.
 *
 * @param {import("./core.js").Core} core
 * @param {import("./options.js").Order} order
 * @param {{ patient?: boolean }} how
 * @returns {Promise<Hold>}
 */
export async function acquire(core, order, { patient = core.settings.patience } = {}) {
  order.signal?.throwIfAborted();
  if (core.closing) throw closedError(`acquire "${order.key}"`);
  const acquisition = new Acquisition(core, order, patient);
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
  #until = Infinity; // when the wait is over; it begins when a node is asked
  /** @type {Request} */
  #request;
  /**
   * The last sending, while it may still be granted or hold its place.
   *
   * @type {Answer["connection"] | null}
   */
  #open = null;
  #asked = 0; // how often the request was sent
  #lost = false; // a sending was lost with its connection, or redirected in doubt

  /**
   * @param {import("./core.js").Core} core
   * @param {import("./options.js").Order} order
   * @param {boolean} patient
   */
  constructor(core, order, patient) {
    const { key, leaseMs, waitMs, slots, shared, bound, ticket, onContended, signal } = order;
    this.#core = core;
    this.#order = order;
    this.#trip = new Trip(core, { signal, waitMs, patient: patient && waitMs === Infinity });
    this.#request = {
      op: "A", key, leaseMs, slots: slots === 1 ? 0 : slots,
      flags:
        (waitMs === 0 ? TRY : 0) | (shared ? SHARED : 0) | (bound ? BOUND : 0) | (onContended ? CONTENDED : 0) |
        (ticket ? RETRY : 0), // it may have been sent by somebody else
      named: ticket !== undefined,
      ticket: ticket ?? randomBytes(TICKET_BYTES), // names the attempt: a repeat never queues twice, nor takes a second grant
    };
  }

  end() {
    this.#trip.end();
  }

  async run() {
    try {
      for (;;) {
        const hold = await this.#try();
        if (hold) return hold;
      }
    } catch (error) {
      if (this.#open) this.#core.abandon(this.#open, null, this.#request);
      throw this.#explain(/** @type {HoldfastError} */ (error));
    }
  }

  /** Sends the request to the next node. Resolves with null if there is to be another try. */
  async #try() {
    const connection = await this.#trip.route();
    const began = now();
    // It is for the queue: however short it is, a client that has just been made may connect.
    if (!this.#asked && this.#order.waitMs > 0) this.#until = this.#trip.until = began + this.#order.waitMs;
    if (began >= this.#until) throw this.#notGranted();
    // Rounded up, as 0 would mean for ever.
    const waitMs = this.#until === Infinity ? 0 : Math.ceil(this.#until - began);
    const request = { ...this.#request, waitMs };
    this.#request.flags = (request.flags ?? 0) | RETRY; // from now on it may have been sent before

    /** @type {Call | undefined} */
    let call;
    const outcome = await this.#trip.wait(this.#until + ANSWER_MS - began, (done) => {
      // A grant becomes a lock at once: the next thing that the node says may be that it is lost.
      call = connection.send(request, (answer) => done(answer.reply?.status === "A" ? this.#granted(answer) : answer));
      this.#open = connection;
      this.#asked++;
    });
    if (typeof outcome === "symbol") {
      this.#open = null;
      if (call) this.#core.abandon(connection, call, this.#request);
      this.#trip.check();
      throw this.#notGranted();
    }
    if (outcome instanceof Hold) return this.#handOver(outcome);
    if (outcome instanceof Error) throw outcome;
    await this.#goOn(outcome);
    return null;
  }

  /**
   * @param {Answer} answer
   * @returns {Hold | HoldfastError}
   */
  #granted(answer) {
    const { since, heard } = answer;
    const reply = /** @type {import("./wire.js").Reply} */ (answer.reply);
    const { token = 0n, leaseMs = 0 } = reply;
    const { key } = this.#order;
    this.#open = null;
    if (token <= Number.MAX_SAFE_INTEGER && heard < since + leaseMs) {
      return new Hold(this.#core, this.#order, this.#request, { ...answer, reply });
    }
    this.#core.giveBack(this.#request, token);
    if (token > Number.MAX_SAFE_INTEGER) {
      return new HoldfastError("SERVER", `"${key}": token ${token} is larger than a number can hold exactly`, { key });
    }
    const cause = lostError(key, Number(token), "expired");
    return new HoldfastError("NOT_ACQUIRED", `"${key}" not acquired: the lease was over before the grant arrived`, { cause, key });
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
   * Prepares the next try after one that was not served, or says why there is none.
   *
   * @param {Answer} answer
   */
  async #goOn(answer) {
    const { reply } = answer;
    if (!reply) {
      this.#lost = true;
      return this.#trip.dropped(answer);
    }
    switch (reply.status) {
      case "M":
        if (reply.inDoubt) this.#lost = true;
        // A try has no place in line that another node could know of.
        if (this.#order.waitMs === 0 && !this.#lost) this.#open = null;
        return void this.#trip.redirect(answer);
      case "X":
        if (reply.code === UNAVAILABLE) return this.#trip.pause();
        // A limit may be met before anybody looks for what an earlier sending has left.
        if (reply.code !== LIMIT || this.#asked === 1) this.#open = null;
        throw serverError(reply, this.#order.key);
      default:
        this.#open = null;
        throw this.#notGranted(reply.status === "C" ? this.#withdrawn() : undefined);
    }
  }

  /** Why a node may withdraw an acquire that nobody has aborted. */
  #withdrawn() {
    return `an operator took it out of the line${this.#request.named ? ", or its ticket was used anew" : ""}`;
  }

  /** @param {string} [why] */
  #notGranted(why) {
    const { key, waitMs } = this.#order;
    why ??= waitMs === 0 ? "it is taken" : `not granted within ${waitMs} ms`;
    return new HoldfastError("NOT_ACQUIRED", `"${key}" not acquired: ${why}`, { key });
  }

  /**
   * A wait that ends while the next active is looked for was not long enough, if a node has had the request.
   *
   * @param {HoldfastError} error
   */
  #explain(error) {
    if (error.code !== "NO_ACTIVE" || !this.#asked || now() < this.#until) return error;
    return Object.assign(this.#notGranted(), { cause: error });
  }
}
