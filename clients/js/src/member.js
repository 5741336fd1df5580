import net from "node:net";
import { after, now, runningTime, stalledMs } from "./clock.js";
import { dial } from "./dial.js";
import { matches, redirectRefusal } from "./identity.js";
import { dialOverlapping } from "./overlap.js";
import { seekSuccessor } from "./succession.js";
import { tlsFor } from "./tokentls.js";

/**
 * An address that nodes name, but which cannot be reached, is not dialled more often than this; it is also how long a
 * client may miss a node that has just restarted and was made the active at once.
 */
export const MIN_REDIAL_MS = 250;

/** A stall this long can exceed Node's time limit for one address of a name, or the node's for the hello. */
const DIAL_STALL_MS = 500;
const MAX_STALLED_DIALS = 5;

/** Keeps one connection to one address: dials, waits for its end, pauses, and dials again. */
export class Member {
  /** @type {import("./connection.js").Connection | null} */
  connection = null;
  /** Who answered there last; empty until somebody has. */
  node = "";
  /**
   * Why there is no connection.
   *
   * @type {Error | null}
   */
  error = null;
  /** When the address was last dialled, by this member or a scout. */
  dialledAt = 0;
  /** What `dialledAt` was when all pending attempts had last failed. */
  failedDialAt = -Infinity;
  /** How long the latest connection took, with its lookup. */
  connectMs = 0;
  /**
   * Of the node whose redirect leads here.
   *
   * @type {import("./identity.js").Identity | null}
   */
  redirector = null;
  /**
   * Of the connection that ended while the list was refused, until the next attempt has ended.
   *
   * @type {import("./identity.js").Identity | null}
   */
  lost = null;

  #roster;
  #settings;
  #spare;
  #isResolved; // a lookup has returned, or none is needed
  #wanted = false; // somebody asked for a dial after the last one had begun
  #wake = () => {};
  #intervalMs = MIN_REDIAL_MS; // which that request allows between the two
  /**
   * Ends the dial or the connection.
   *
   * @type {(reason: Error) => void}
   */
  #abort = () => {};
  /** @type {import("./overlap.js").Attempts["overlap"]} */
  #overlap = () => {};

  /**
   * @param {import("./roster.js").Roster} roster
   * @param {import("./options.js").Address} address
   * @param {import("./options.js").Settings} settings
   * @param {{ followed?: boolean, scout?: boolean, spare?: boolean }} how followed: named by a node, not configured, and not
   * dialled again once it ends; scout: see scouts.js; spare: another member dials the same address, so its attempts never overlap
   */
  constructor(roster, address, settings, { followed = false, scout = false, spare = false } = {}) {
    this.address = address;
    this.followed = followed;
    this.scout = scout;
    this.#spare = spare;
    this.#isResolved = net.isIP(address.host) !== 0;
    this.#roster = roster;
    this.#settings = settings;
  }

  /** Whether its first attempt is still in its lookup. */
  get isResolving() {
    return !this.#isResolved && !this.connection && !this.error;
  }

  /** Returns once the roster is closed or, for a followed address, when its connection has ended. */
  async run() {
    for (let first = true; !this.#roster.closed; first = false) {
      const began = now();
      const served = await this.#session();
      if (this.followed || this.#roster.closed) return;
      await this.#rest(began, first || served);
    }
  }

  /** One attempt and, where it succeeds, the life of the connection. */
  async #session() {
    this.#wanted = false;
    try {
      await this.#serve(await this.#connect());
      return true;
    } catch (error) {
      this.#roster.unreachable(this, /** @type {Error} */ (error));
      return false;
    }
  }

  /**
   * Puts a connection to use, and returns when it has ended.
   *
   * @param {import("./connection.js").Connection} connection
   * @returns {Promise<void>}
   */
  async #serve(connection) {
    this.#wanted = false;
    // No await may come between the comparison with the open connections and `joined`.
    const refusal = this.#duplicateError(connection) ?? this.#roster.clusters.compare(this, connection.identity);
    if (refusal) {
      connection.end(refusal);
      throw refusal;
    }
    await new Promise((resolve) => {
      this.#abort = (reason) => connection.end(reason);
      this.#roster.joined(this, connection);
      connection.start({
        pushed: (push) => this.#roster.pushed(connection, push),
        served: () => this.#roster.serves(connection),
        silent: () => seekSuccessor(this.#roster, connection),
        ended: (reason) => {
          this.#roster.left(this, reason);
          if (connection.tokenReplaced) this.want();
          resolve(undefined);
        },
      });
    });
  }

  /**
   * A node whose connections are all silent gets one scout, so that they do not accumulate when it is only paused.
   *
   * @param {import("./connection.js").Connection} connection
   */
  #duplicateError(connection) {
    const isDuplicate = this.#roster.members.some(
      ({ scout, connection: other }) => other?.name === connection.name && (scout || !other.silent),
    );
    return this.scout && !this.address.ip && isDuplicate ? new Error("this node is connected already") : null;
  }

  get #mayOverlap() {
    return !this.#spare && !this.#roster.slowLinks.has(this.address.name);
  }

  #connect() {
    return dialOverlapping((attempt) => this.#dial(attempt), {
      usesTls: Boolean(tlsFor(this.#settings, this.address.host)),
      onStart: ({ abort, overlap }) => {
        this.#abort = abort;
        this.#overlap = overlap;
      },
      isUrgent: () => this.#roster.urgentWaiters > 0 && this.#mayOverlap,
      onFailure: (error) => this.#roster.attemptFailed(this, error),
    });
  }

  /**
   * Repeats a dial that a stall of this process may have ended.
   *
   * @param {import("./overlap.js").Attempt} attempt
   */
  async #dial(attempt) {
    this.dialledAt = now();
    for (let dials = 1; ; dials++) {
      const before = stalledMs();
      try {
        return await this.#dialOnce(attempt);
      } catch (error) {
        if (stalledMs() - before < DIAL_STALL_MS || dials === MAX_STALLED_DIALS || attempt.isAbandoned) throw error;
      }
    }
  }

  /** @param {import("./overlap.js").Attempt} attempt */
  async #dialOnce(attempt) {
    const { isIdle, slowLinks, lastAnswers } = this.#roster;
    const began = runningTime();
    /** @type {string[]} the addresses of the name's last answer that a late lookup has not returned */
    let gone = [];
    let leaveIfGone = () => {};
    const onOutdated = (/** @type {string[]} */ addresses) => {
      gone = addresses;
      leaveIfGone();
      this.dialFresh(MIN_REDIAL_MS);
    };
    const connection = await dial(this.address, this.#settings, {
      isIdle,
      slowLinks,
      onSocket: (abort) => (attempt.abort = abort),
      lookup: lastAnswers.lookup(onOutdated),
      onResolved: () => this.#resolved(),
      admit: (found) => this.#admit(found),
    });
    // Another cluster may be at such an address, and programs that start now would not share its locks.
    const moved = new Error(`the name no longer leads to ${connection.ip}`);
    leaveIfGone = () => {
      if (gone.includes(connection.ip)) connection.end(moved);
    };
    leaveIfGone();
    if (connection.ended) throw moved;
    this.connectMs = runningTime() - began;
    return connection;
  }

  #resolved() {
    if (this.#isResolved) return;
    this.#isResolved = true;
    this.#roster.tellChange();
  }

  /**
   * Throws if the node that sent a welcome is refused.
   *
   * @param {import("./identity.js").Identity} found
   */
  #admit(found) {
    const reason = this.redirector && redirectRefusal(this.redirector, found);
    if (reason) throw new Error(reason);
    if (this.address.instance && !matches(this.address, found)) throw new Error("not a node of the cluster that reported this address");
    this.#roster.listed.admit(this.address.name, found);
  }

  /**
   * Pauses so that the clients that lost a node at one moment do not come back at one moment: a random part of half the
   * interval after a loss, then the interval give or take 20 %, counted from attempt to attempt.
   *
   * @param {number} began
   * @param {boolean} fresh
   */
  #rest(began, fresh) {
    const { reconnectMs } = this.#settings;
    const whole = fresh ? (Math.random() * reconnectMs) / 2 : (0.8 + 0.4 * Math.random()) * reconnectMs;
    const pause = fresh ? whole : Math.max(whole - (now() - began), whole / 8);
    const due = now() + pause;
    return new Promise((resolve) => {
      let cancel = after(pause, () => resolve(undefined));
      this.#wake = () => {
        cancel();
        const earliest = this.#roster.closed ? 0 : Math.min(due, began + this.#intervalMs) - now();
        cancel = after(earliest, () => resolve(undefined));
      };
      if (this.#wanted) this.#wake();
    });
  }

  status() {
    const { connection } = this;
    /** @type {"connected" | "standby" | "disconnected"} */
    const state = !connection ? "disconnected" : connection.standby ? "standby" : "connected";
    return {
      address: this.address.name,
      node: this.node || null,
      state,
      pending: connection?.pending ?? 0,
      error: connection ? null : this.error,
    };
  }

  /** Has the address dialled at most `intervalMs` after its last attempt, if it is not connected. */
  want(intervalMs = MIN_REDIAL_MS) {
    if (this.#wanted || this.connection) return;
    this.#intervalMs = intervalMs;
    this.#wanted = true;
    this.#wake();
  }

  /**
   * Like `want`, but it does not wait for the end of pending attempts that are `ageMs` old.
   *
   * @param {number} ageMs
   */
  dialFresh(ageMs) {
    this.want();
    if (this.#mayOverlap) this.#overlap(ageMs);
  }

  /** @param {Error} reason */
  close(reason) {
    this.#abort(reason);
    this.#wanted = true;
    this.#wake();
  }
}
