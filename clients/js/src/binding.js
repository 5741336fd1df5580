// Watches the bound locks that one connection has confirmed.
//
// The server starts a bound grant's grace when the last connection that carried it ends, which the client may not see: a
// proxy can close one side only. But any response on such a connection proves that it was open when the request was sent.
// From that sending the locks count as held for a window of 4/5 of the grace. The binding pings after a quarter of the
// window and closes the connection after half, which leaves the other half to reattach.

import { Alarm, now } from "./clock.js";

/** @typedef {import("./hold.js").Hold} Hold */

/** A shorter grace would lose locks to ordinary delays. */
const MIN_GRACE_MS = 1000;

/**
 * The window for a node's grace.
 *
 * @param {number} graceMs
 * @returns {number}
 */
export const windowOf = (graceMs) => (Math.max(graceMs, MIN_GRACE_MS) * 4) / 5;

/** It closes with its connection, and at a redirect: a node that has stepped down still answers pings. */
export class Binding {
  /** @type {number | null} */
  #closedProof = null;
  /** @type {Set<Hold>} */
  #holds = new Set();
  #alarm = new Alarm((due) => this.#check(due));
  #pinged = -Infinity;
  #resumed = -Infinity; // when the alarm last rang late
  #losing = false; // its locks are being told of their loss

  /** @param {import("./connection.js").Connection} connection */
  constructor(connection) {
    this.connection = connection;
  }

  get closed() {
    return this.#closedProof !== null;
  }

  /** The start of the window: the sending of the last request that was answered while the binding was open. */
  get proof() {
    return this.#closedProof ?? this.connection.answered;
  }

  /** Whether its locks are lost, even if they have not all been told yet. */
  get lapsed() {
    return this.#losing || (this.closed && now() >= this.proof + this.connection.windowMs);
  }

  /** Stops the window from moving, and has the locks reattached. */
  close() {
    this.#closedProof = this.proof;
    for (const hold of this.#holds) hold.adrift(this.connection);
  }

  /**
   * Whether a lock that this binding has confirmed should leave `old`. A response that was long delayed must not take it
   * from a healthy connection.
   *
   * @param {Binding} old
   */
  replaces(old) {
    return old.closed || this.proof + this.connection.windowMs / 4 >= old.proof;
  }

  /** @param {Hold} hold */
  add(hold) {
    this.#holds.add(hold);
    this.#alarm.setEarlier(Math.max(this.proof + this.connection.windowMs / 4, now()));
  }

  /** @param {Hold} hold */
  remove(hold) {
    this.#holds.delete(hold);
  }

  /** @param {number} due */
  #check(due) {
    if (this.#holds.size === 0) return;
    const time = now();
    const { windowMs } = this.connection;
    let end = this.proof + windowMs;
    if (!this.closed) {
      // A blocked event loop has given the node no chance to respond. It gets one.
      if (time - due > windowMs / 8 && this.#resumed <= this.proof) {
        this.#resumed = time;
        this.#ping(time);
      }
      end = Math.max(end, this.#resumed + windowMs / 4);
    }
    if (time < end) this.#alarm.set(Math.min(this.closed ? this.#redial(time) : this.#probe(time), end));
    else this.#loseAll();
  }

  #loseAll() {
    this.#losing = true;
    for (const hold of this.#holds) hold.loseAndRelease("disconnected");
    this.#losing = false;
  }

  /**
   * Pings a quiet connection and closes a silent one.
   *
   * @param {number} time
   * @returns {number} when to check again
   */
  #probe(time) {
    const { proof, connection } = this;
    const { windowMs } = connection;
    if (this.#pinged <= proof) {
      if (time < proof + windowMs / 4) return proof + windowMs / 4;
      this.#ping(time);
    }
    const due = Math.max(this.#pinged + windowMs / 4, proof + windowMs / 2);
    if (time < due) return due;
    connection.end(new Error(`nothing heard for ${Math.round(time - proof)} ms while it carries a bound lock`));
    return time + windowMs / 8;
  }

  /**
   * Dials now, because the usual pause between attempts would use up the window.
   *
   * @param {number} time
   * @returns {number} when to check again
   */
  #redial(time) {
    const [hold] = this.#holds;
    for (const member of hold.roster.members) member.want();
    return time + this.connection.windowMs / 8;
  }

  /** @param {number} time */
  #ping(time) {
    this.#pinged = time;
    this.connection.pingNow();
  }
}
