"use strict";

const { dns, net } = require("#node");
const { after, now } = require("./clock.js");
const { CONNECT_TIMEOUT_MS } = require("./dial.js");
const { Member, MIN_REDIAL_MS } = require("./member.js");

/** @typedef {import("./options.js").Address} Address */

/** Eight dual-stack nodes, and eight more behind a balancer. */
const MAX_SCOUTS = 24;
const LOOKUP_EVERY_MS = 1000;

/**
 * Extra connections for a configured address that stands for several nodes: a DNS name with an address per node, or a TCP
 * load balancer. Scouts disturb no existing connection, their failures are not reported, and they are not redialled: the
 * search for the active node starts new ones as needed.
 */
class Scouts {
  /** The node last named as active has not been seen at a configured address. */
  unlisted = false;

  #roster;
  #settings;
  #lookedUpAt = -Infinity;
  /** @type {Set<Address>} */
  #resolving = new Set();
  /** @type {Set<Address>} */
  #initialLookups = new Set();
  /** @type {Member[]} */
  #initialScouts = [];

  /**
   * @param {import("./roster.js").Roster} roster
   * @param {import("./options.js").Settings} settings
   */
  constructor(roster, settings) {
    this.#roster = roster;
    this.#settings = settings;
  }

  /** Whether a lookup or a scout from the client's start is still in flight. */
  get untried() {
    return this.#initialLookups.size > 0 || this.#initialScouts.some(({ connection, error }) => !connection && !error);
  }

  /** Resolves the configured names and dials each of their addresses. */
  dialNames() {
    if (now() - this.#lookedUpAt < LOOKUP_EVERY_MS) return;
    const initial = this.#lookedUpAt === -Infinity;
    this.#lookedUpAt = now();
    for (const address of this.#settings.addresses) {
      if (!net.isIP(address.host) && !this.#resolving.has(address)) this.#dialName(address, initial);
    }
  }

  /**
   * @param {Address} address
   * @param {boolean} initial
   */
  #dialName(address, initial) {
    this.#resolving.add(address);
    if (initial) this.#initialLookups.add(address);
    const tried = () => {
      if (this.#initialLookups.delete(address)) this.#roster.tellChange();
    };
    const cancel = after(CONNECT_TIMEOUT_MS, tried);
    const lookup = /** @type {typeof dns.lookup} */ (this.#settings.tls?.lookup ?? dns.lookup);
    lookup(address.host, { all: true }, (error, found) => {
      cancel();
      tried();
      this.#resolving.delete(address);
      if (error || !Array.isArray(found) || found.length < 2) return; // the configured member reports failures
      if (initial && found.length === 2 && found[0].family !== found[1].family) return; // usually one dual-stack node
      for (const { address: ip } of found) {
        const dialled = this.#roster.members.some((member) => member.address.name === address.name && member.address.ip === ip);
        if (!dialled) this.#start({ ...address, ip }, initial);
      }
    });
  }

  /**
   * Redials configured addresses that lead to a standby: a balancer may send the next connection to the active node. Without
   * a sign of a balancer it waits longer than a failover takes, to spare the standbys.
   *
   * @param {number} lostActiveAt
   */
  dialBalancers(lostActiveAt) {
    const everyMs = this.unlisted ? MIN_REDIAL_MS : this.#settings.reconnectMs;
    for (const member of this.#roster.members.filter(({ followed, connection }) => !followed && connection)) {
      if (now() - Math.max(member.dialledAt, lostActiveAt) < everyMs) continue;
      member.dialledAt = now();
      this.#start(member.address, false);
    }
  }

  /**
   * @param {Address} address
   * @param {boolean} initial
   */
  #start(address, initial) {
    if (this.#roster.closed || this.#roster.members.filter(({ scout }) => scout).length >= MAX_SCOUTS) return;
    const scout = new Member(this.#roster, address, this.#settings, { followed: true, scout: true });
    this.#roster.add(scout);
    if (initial) this.#initialScouts.push(scout);
  }
}

module.exports = { Scouts };
