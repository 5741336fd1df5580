import { Alarm, now, runningTime } from "./clock.js";
import { HoldfastError, lostError } from "./errors.js";
import { Hints } from "./hints.js";
import { Lease } from "./lease.js";
import { Lock } from "./lock.js";
import { defer } from "./runtime.js";
import { decision, NO_ACTIVE_MS, RETRY_MS, TRY_MS, Trip } from "./trip.js";
import { warn } from "./warn.js";
import { AT_LEAST, FIND_ONLY, RETRY, slotNumbersOf, TRY } from "./wire.js";

/** @typedef {import("./binding.js").Binding} Binding */
/** @typedef {import("./connection.js").Answer} Answer */
/** @typedef {import("./connection.js").Call} Call */
/** @typedef {import("./connection.js").Connection} Connection */
/** @typedef {import("./errors.js").LostReason} LostReason */

/** Keeps tiny leases from turning extensions into load. */
const LEAST_TRY_MS = 10;

const BAD_ARGUMENT = 4;

/**
 * The reasons of a push `L`, other than expiry.
 *
 * @type {Record<string, LostReason>}
 */
const PUSHED_REASONS = { F: "forced", S: "superseded" };

/** A lock that was granted: until when it is surely held, and what is done to keep it. */
export class Hold {
  /** Whether it was lost other than by closing the client, even if only its release has shown that. */
  lost = false;

  #core;
  #order;
  #request;
  #token;
  #lease;
  #grantedOn;
  #renewing = false;
  #nextRenewal = 0; // the earliest start of a renewal after one has failed
  #alarm;
  /** @type {Binding | null} */
  #binding = null; // of a bound lock
  /**
   * The connections that a tied lock may be on: the server moves it with every acquire or extend, whether or not the
   * response arrives.
   *
   * @type {Set<Connection> | null}
   */
  #carriers;
  #drops = 0; // rises when one of them ends, and whenever else responses to earlier requests must not move the lock
  #detached = false;
  #epoch = 0n; // what reattachments confirm
  /** @type {Promise<void> | null} */
  #release = null;
  #unsure = false;
  #delayMs = 0; // for which the server keeps the key after the release
  #hints;
  // Made when somebody asks: most locks come and go without, and these cost more than all the rest.
  /** @type {AbortController | null} */
  #controller = null;
  /** @type {HoldfastError | null} */
  #error = null;
  #over = false;
  #hasWarned = false;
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
    this.#alarm = new Alarm(() => this.#tend(), core.alarmStarter);
    this.#order = order;
    this.#request = request;
    this.#token = token;
    this.received = heard;
    this.slot = reply.slot ?? null;
    this.slotNumbers = slotNumbersOf(reply);
    this.resource = reply.resource ?? null;
    this.#lease = new Lease(since, leaseMs, heard + order.maxHoldMs, order.autoExtend);
    this.#grantedOn = connection;
    this.#carriers = this.#tied ? new Set() : null;
    this.#addCarrier(connection);
    if (order.bound) this.#bind(connection.binding, reply.epoch);
    const { onContended } = order;
    if (onContended) this.#hints = new Hints((waiters) => this.ended ?? onContended(new Lock(this), waiters));
    core.holds.set(token, [...core.handles(token), this]);
    core.byKey.add(this);
    for (const held of core.heldDuringReplays) held.add(order.key);
    this.#arm();
  }

  /** Surely held until then, if it is neither released nor taken away. */
  get until() {
    return this.#lease.cappedUntil;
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
    if (this.#over) return false;
    if (now() >= this.#lease.heldUntil) this.#expire();
    else if (this.#core.drained) this.lose("closed");
    else if (this.#binding?.lapsed) this.loseAndRelease("disconnected");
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

  /**
   * @param {import("./options.js").Order} order
   * @param {number} token
   * @returns {boolean} whether a server can hold this grant together with that one
   */
  canShareKeyWith({ shared, slots, ticket }, token) {
    const sameGrant = ticket !== undefined && token === this.token;
    return sameGrant || (shared && this.#order.shared) || (slots > 1 && this.#order.slots > 1);
  }

  // Its end.

  #expire() {
    if (this.#order.autoExtend) this.#core.awaitStop(this, this.#lease.until);
    this.lose(this.#lease.hasReachedMaxHold(now()) ? "max-hold" : "expired");
  }

  /** Whether its time is over here, and the program has not released it since. The server may still hold it. */
  get #awaitsRelease() {
    return ["expired", "max-hold"].includes(this.#error?.reason ?? "") && !this.#release;
  }

  get roster() {
    return this.#core.roster;
  }

  /**
   * Ends a lock that the server may still hold.
   *
   * @param {LostReason} reason
   */
  loseAndRelease(reason) {
    this.lose(reason);
    this.#core.giveBack(this.#request, this.#token);
  }

  /**
   * The server said that it took the lock away.
   *
   * @param {string} letter
   */
  taken(letter) {
    if (letter === "X") this.#expire();
    else this.lose(PUSHED_REASONS[letter] ?? "denied");
  }

  /** The server does not know the grant, so all its handles are lost. */
  #denied() {
    for (const hold of this.#core.handles(this.#token)) hold.lose("denied");
  }

  /** @param {LostReason} reason */
  lose(reason) {
    if (this.#over) return;
    const advice = reason === "expired" && !this.#order.autoExtend ? "; use autoExtend: true to keep it while the work runs" : "";
    const error = lostError(this.key, this.token, reason, advice);
    this.lost = reason !== "closed";
    this.#end(error);
    const heard = this.#core.tell("lost", error);
    const { onLost, block, gathering } = this.#order;
    if (onLost) defer(() => onLost(error));
    if (this.lost && !gathering && (block || !(heard || onLost))) this.warnOfLoss(error);
  }

  /**
   * Warns, unless it has done so.
   *
   * @param {Error} loss
   */
  warnOfLoss(loss) {
    if (!this.#hasWarned) warn(loss.message);
    this.#hasWarned = true;
  }

  /** @param {HoldfastError | null} error null: released */
  #end(error) {
    this.#over = true;
    this.#error = error;
    const others = this.#core.handles(this.#token).filter((hold) => hold !== this);
    if (others.length > 0) this.#core.holds.set(this.#token, others);
    else this.#core.holds.delete(this.#token);
    this.#core.byKey.remove(this);
    this.#alarm.set(Infinity);
    this.#binding?.remove(this);
    for (const { carried } of this.#carriers ?? []) carried.delete(this);
    this.#unfollow();
    this.#controller?.abort(this.ended);
  }

  /**
   * @param {number} [delayMs] default: that of the failed release which this one repeats, if any
   * @returns {Promise<void>} the same one for each call, unless the first could not reach anybody
   */
  release(delayMs = this.#delayMs) {
    const { held } = this;
    const failed = this.#unsure && !this.#release;
    if (held || failed) this.#delayMs = delayMs;
    if (held) this.#end(null); // first, because a listener of the signal may call this method too
    if (delayMs > this.#delayMs) return Promise.reject(this.ended);
    this.#release ??= this.#giveUp();
    return this.#release;
  }

  /** Releases the lock in the background, also while the client closes. */
  abandon() {
    if (this.#awaitsRelease) this.release().catch(() => {});
    if (this.#over) return;
    this.#end(null);
    this.#core.decline(this.#request, this.#token, this.#grantedOn);
  }

  async #giveUp() {
    const { key, token } = this;
    if (this.#error?.code === "LOST") {
      this.#core.stopping.delete(this);
      if (this.#awaitsRelease) this.#core.giveBack(this.#request, this.#token);
      throw this.#error;
    }
    const { releasing } = this.#core;
    const delayMs = this.#delayMs;
    const mayEndEarly = this.#lease.shortestUnansweredMs < delayMs;
    releasing.add(this.#token);
    let outcome;
    try {
      outcome = await this.#core.release(this.#request, this.#token, { unsure: this.#unsure, delayMs });
    } catch (error) {
      this.#lease.drop(delayMs);
      if (/** @type {HoldfastError} */ (error).serverCode === BAD_ARGUMENT) { // above the maximum lease
        this.#delayMs = this.#core.floors.remainingMs(this.#token);
      }
      this.#unsure = true;
      this.#release = null;
      throw error;
    } finally {
      if (delayMs) this.#core.forgetReleaseAfter(this.#token, delayMs); // a replay that finds the grant must not cut the delay short
      else releasing.delete(this.#token);
    }
    this.lost = !outcome.held;
    if (this.lost) throw lostError(key, token, "denied");
    if (mayEndEarly) {
      throw new HoldfastError("NO_ACTIVE", `release "${key}": an earlier, unanswered request may still free the key sooner`, { key });
    }
  }

  // Renewal: automatic extension and reattachment.

  /**
   * Replaces the options that do not reach the server: gathering and onLost.
   *
   * @param {import("./options.js").Order} order
   */
  adopt(order) {
    this.#order = order;
    this.#arm();
  }

  get #extendAt() {
    return this.#order.autoExtend || this.#order.gathering ? this.#lease.renewAt : Infinity;
  }

  get #renewAt() {
    return this.#renewing ? Infinity : Math.max(this.#detached ? 0 : this.#extendAt, this.#nextRenewal);
  }

  #arm() {
    if (!this.#over) this.#alarm.set(Math.min(this.#lease.heldUntil, this.#renewAt));
  }

  #tend() {
    if (!this.held) return;
    if (now() >= this.#renewAt) this.#renew();
    this.#arm();
  }

  /** Tries for a limited time, so that nothing is left of a lock that ends during an outage. */
  async #renew() {
    const began = now();
    const until = Math.min(this.#lease.heldUntil, began + NO_ACTIVE_MS);
    const trip = new Trip(this.#core, { until, patient: true, urgent: true, background: true });
    trip.tryMs = Math.min(Math.max(this.#lease.lengthMs / 6, LEAST_TRY_MS), TRY_MS); // it need not double: late responses count
    trip.hurryAt = this.#binding ? 0 : this.#lease.heldUntil - this.#lease.lengthMs / 3; // a bound lock has only its window
    this.#renewing = true;
    try {
      await trip.repeat((connection) => {
        const call = this.#sendRenewal(connection);
        return call && trip.response(connection, call);
      });
    } catch {
      this.#nextRenewal = began + RETRY_MS;
    } finally {
      trip.end();
      this.#renewing = false;
      this.#arm();
    }
  }

  /**
   * Sends what is due, if anything still is. An extension reattaches the lock as well.
   *
   * @param {Connection} connection
   * @returns {Call | null}
   */
  #sendRenewal(connection) {
    if (!this.held) return null;
    if (now() >= this.#extendAt) return this.#sendExtension(connection, this.#request.leaseMs ?? 0, false);
    return this.#detached ? this.#sendReattachment(connection) : null;
  }

  // Extensions.

  /** Makes the lease cover `holdAtLeastMs`, and keeps later requests from shortening that. */
  async setFloor() {
    const { holdAtLeastMs, signal } = this.#order;
    const request = this.#request;
    const deadline = runningTime() + this.#core.settings.releaseRetryMs;
    const leaseMs = Math.max(holdAtLeastMs, this.#lease.lengthMs); // a shorter one could become the renewal margin
    await this.extend(leaseMs, signal, { atLeast: true, deadline });
    this.#request = request; // automatic extensions keep the acquire's lease
    this.#core.floors.raise(this.#token, this.received + holdAtLeastMs);
  }

  /**
   * @param {number} leaseMs 0 = at least the server's default, this once
   * @param {AbortSignal | undefined} signal
   * @param {{ atLeast?: boolean, deadline?: number }} how atLeast: never shorten; deadline: when to stop retrying, in running time
   */
  async extend(leaseMs, signal, { atLeast = false, deadline = Infinity } = {}) {
    if (!this.held) throw this.ended;
    const trip = new Trip(this.#core, { signal, until: this.#lease.heldUntil, deadline, patient: true, urgent: true });
    /** @type {boolean | undefined} */
    let shorten; // decided once, because the first try caps `until`
    try {
      await trip.repeat((connection) => {
        if (!this.held) throw this.ended;
        shorten ??= !atLeast && leaseMs > 0 && now() + leaseMs < this.#lease.until;
        const call = this.#sendExtension(connection, leaseMs, shorten);
        trip.until = this.#lease.heldUntil;
        return trip.response(connection, call);
      });
    } catch (error) {
      if (this.held) throw error;
    } finally {
      trip.end();
    }
    if (!this.held) throw this.ended;
    if (leaseMs > 0) this.#request = { ...this.#request, leaseMs };
  }

  /**
   * @param {Connection} connection
   * @param {number} leaseMs 0 = the server's default
   * @param {boolean} shorten
   * @returns {Call}
   */
  #sendExtension(connection, leaseMs, shorten) {
    leaseMs = this.#core.floors.clamp(this.#token, leaseMs, connection);
    const wantedMs = leaseMs || connection.welcome.defaultLeaseMs || 0;
    const extension = this.#lease.begin(now(), wantedMs, shorten);
    const drops = this.#beginMove(connection);
    this.#arm();
    return connection.send(
      { op: "E", key: this.key, token: this.#token, leaseMs, options: shorten ? 0 : AT_LEAST },
      (answer) => {
        this.#lease.finish(extension, answer);
        this.#extended(answer, drops);
      },
    );
  }

  /**
   * Handles the response to an extension, however late it is.
   *
   * @param {Answer} answer
   * @param {number} drops
   */
  #extended({ connection, reply }, drops) {
    if (reply?.status === "N") this.#denied();
    if (reply?.status !== "E") return;
    if (this.#order.autoExtend && this.#awaitsRelease) return; // its work may still be stopping
    if (!this.#over) this.#confirmMove(connection, drops, reply.epoch);
    else if (this.ended?.code === "LOST") this.#core.giveBack(this.#request, this.#token); // the server has extended it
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

  /** @param {Connection} connection */
  #addCarrier(connection) {
    if (!this.#carriers) return;
    this.#carriers.add(connection);
    connection.carried.set(this, this);
  }

  /**
   * Has the lock reattached if it may be on a connection that has ended or no longer leads to the active node.
   *
   * @param {Connection} connection
   */
  adrift(connection) {
    if (!this.#carriers?.delete(connection) || this.#over) return;
    connection.carried.delete(this);
    this.#drops++;
    this.#detached = true;
    this.#arm();
  }

  /**
   * @param {Connection} connection
   * @returns {Call}
   */
  #sendReattachment(connection) {
    const drops = this.#beginMove(connection);
    const flags = (this.#request.flags ?? 0) | TRY | RETRY;
    return connection.send({ ...this.#request, flags, waitMs: 0, resource: "", attempt: FIND_ONLY, epoch: this.#epoch }, (answer) => {
      const reply = decision(answer);
      if (reply && reply.token !== this.#token) {
        this.#core.refuse(this.#request, answer); // the old grant had ended, so any other is new
        this.#denied();
      } else if (reply && !this.#over) {
        this.#confirmMove(connection, drops, reply.epoch);
      }
    });
  }

  /**
   * @param {Connection} connection on which an acquire or extension is about to be sent
   * @returns {number} the argument for #confirmMove
   */
  #beginMove(connection) {
    const drops = this.#drops;
    this.#addCarrier(connection);
    if (connection.ended) this.adrift(connection);
    return drops;
  }

  /**
   * @param {Connection} connection on which the response has just arrived
   * @param {number} drops #drops when the request was sent: the lock may be on a carrier that has ended since
   * @param {bigint | undefined} epoch of the response
   */
  #confirmMove({ binding }, drops, epoch) {
    if (drops === this.#drops) {
      this.#detached = false;
      if (this.#binding && binding.replaces(this.#binding)) this.#bind(binding, epoch);
    }
    this.#arm();
  }

  /**
   * With an epoch, a new Raft leader keeps the lock for its lease, in case the holder still relies on the previous one. A
   * reattachment tells it otherwise, so no response to an earlier request may move the lock back. A caller's ticket may have
   * other holders, for which this client cannot speak.
   *
   * @param {Binding} binding
   * @param {bigint} [epoch]
   */
  #bind(binding, epoch) {
    this.#binding?.remove(this);
    this.#binding = binding;
    binding.add(this);
    if (!epoch || this.#request.named) return;
    this.#epoch = epoch;
    this.#drops++;
    this.#detached = true;
  }
}
