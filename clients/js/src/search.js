import { after, now, Pauses } from "./clock.js";
import { PROBE_KEY } from "./succession.js";

/** The next active appears within milliseconds after the last one has died. */
const FIRST_PAUSE_AFTER_LOSS_MS = 5;

/**
 * How long ago the last search must have ended for the next to begin anew. Otherwise it goes on with the pauses of the last
 * one, or a node that serves some requests and turns others away would be asked without end.
 */
const STEADY_MS = 1000;

/**
 * The search for the active. While no node is known to serve, all callers of a client wait for one search, which asks every
 * node by a request that only an active serves. Whoever answers it is the active, and all go on at once. Were each caller to
 * ask for itself, a thousand of them would keep the standbys busy at the very moment when one of them is to take over.
 */
export class Search {
  /** An active that had served is gone, and no other was named. */
  lost = false;

  #roster;
  #callers = 0;
  #running = false;
  #pauses = new Pauses();
  #endedAt = -Infinity;
  #cancel = () => {}; // the next round
  /**
   * What was asked last over each connection, until it is answered.
   *
   * @type {WeakMap<import("./connection.js").Connection, import("./connection.js").Call>}
   */
  #questions = new WeakMap();

  /** @param {import("./roster.js").Roster} roster */
  constructor(roster) {
    this.#roster = roster;
  }

  /**
   * Goes on until `wait` has ended, or a node is known to serve.
   *
   * @param {() => Promise<void>} wait
   */
  async during(wait) {
    this.#callers++;
    const waited = wait(); // before the first round, which may find a node at once
    if (!this.#running) this.#begin();
    try {
      await waited;
    } finally {
      this.#callers--;
    }
  }

  /**
   * Has the next search begin anew, however lately there was one, or still is. That is for an active whose connections have
   * ended: it has to be dialled before it can turn anybody away again.
   */
  forget() {
    if (!this.lost) return;
    this.#cancel();
    this.#running = false;
    this.#endedAt = -Infinity;
  }

  #begin() {
    this.#running = true;
    if (now() - this.#endedAt < STEADY_MS) return this.#rest();
    this.#pauses = new Pauses(this.lost ? FIRST_PAUSE_AFTER_LOSS_MS : undefined);
    if (!this.lost) return this.#rest();
    this.lost = false;
    this.#ask();
  }

  #rest() {
    this.#cancel = after(this.#pauses.next(), () => this.#ask());
  }

  /** Makes one round. */
  #ask() {
    const roster = this.#roster;
    if (this.#callers === 0 || roster.closed || roster.pick()) {
      this.#running = false;
      this.#endedAt = now();
      return;
    }
    roster.explore();
    const asked = new Set();
    for (const connection of roster.connections()) {
      const question = this.#questions.get(connection);
      if (!question) {
        if (asked.has(connection.name)) continue;
        asked.add(connection.name);
        this.#question(connection);
      } else if (connection.answeredSince(question)) {
        roster.trust(connection); // it keeps what it is asked until it knows who serves: others may wait there too
      } else {
        connection.doubt();
      }
    }
    this.#rest();
  }

  /** @param {import("./connection.js").Connection} connection */
  #question(connection) {
    const call = connection.send({ op: "R", key: PROBE_KEY }, ({ reply }) => {
      this.#questions.delete(connection);
      if (reply?.status === "M") this.#roster.moved(connection, reply.address, reply.node);
    });
    this.#questions.set(connection, call);
  }
}
