import net from "node:net";
import { now } from "./clock.js";
import { sharedLookup, withTimeout } from "./lookup.js";
import { Member, MIN_REDIAL_MS } from "./member.js";
import { parseAddress } from "./options.js";

/** @typedef {import("./options.js").Address} Address */

/** Eight dual-stack nodes, and eight more behind a balancer. */
const MAX_SCOUTS = 24;
const MAX_NODES = 8;
const LOOKUP_EVERY_MS = 1000;

/**
 * Extra connections to the nodes that the configured ones do not reach: the other addresses of a DNS name, the nodes behind
 * a TCP load balancer, and the nodes that the cluster reports. Scouts disturb no existing connection, their failures are not
 * reported, and they are not redialled: the search for the active node starts new ones as needed.
 */
export class Scouts {
  /** The node last named as active has not been seen at a configured address. */
  #unlisted = false;
  /** That node, and when it was first named since the last active node was lost. */
  #named = { node: "", at: -Infinity };

  #roster;
  #settings;
  /**
   * Addresses by name, as last reported; empty from a single node. The list includes dead nodes, whose address
   * another server may have taken; only the IDs tell that one apart.
   *
   * @type {Map<string, Address>}
   */
  #nodes = new Map();
  #nodesDialledAt = -Infinity;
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
    const lookup = withTimeout(this.#settings.tls?.lookup ?? sharedLookup);
    lookup(address.host, { all: true }, (error, found) => {
      if (this.#initialLookups.delete(address)) this.#roster.tellChange();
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
   * Takes the list of a nodes push. Entries that it cannot read are skipped.
   *
   * @param {string} listed
   * @param {string} [cluster] the cluster's ID, if the node stated it
   */
  setNodes(listed, cluster) {
    this.#nodes.clear();
    for (const [, name, text, instance] of listed.matchAll(/([^ =]+)=([^ #]+)#(\S+)/g)) {
      const address = parseAddress(text);
      if (address && this.#nodes.size < MAX_NODES) this.#nodes.set(name, { ...address, instance, cluster });
    }
  }

  /**
   * Whether the latest nodes push has listed `address`.
   *
   * @param {string} address
   */
  isReported(address) {
    return [...this.#nodes.values()].some(({ name }) => name === address);
  }

  /** Dials the reported nodes that have no connection. */
  dialNodes() {
    if (now() - this.#nodesDialledAt < MIN_REDIAL_MS) return;
    this.#nodesDialledAt = now();
    const connected = this.#roster.connections().map(({ name }) => name);
    for (const [name, address] of this.#nodes) {
      if (!connected.includes(name) && this.#roster.mayDial(address)) this.#start(address, false);
    }
  }

  /**
   * Redials configured addresses that have answered before: a balancer may send the next connection to the active node. A
   * suspected balancer is dialled unless that was done within `everyMs`. A standby may hide one too; there it waits longer
   * than a failover takes, to spare the standby.
   *
   * @param {number} everyMs
   * @param {number} lostActiveAt
   */
  dialBalancers(everyMs, lostActiveAt) {
    const { active, listedMembers } = this.#roster;
    for (const member of listedMembers) {
      const mayForward = this.#unlisted && member.dialledAt < this.#named.at && now() - this.#named.at >= MIN_REDIAL_MS;
      const waited = now() - Math.max(member.dialledAt, lostActiveAt);
      const due = this.suspectsBalancer(member.address.name, member.node)
        ? member.node !== "" && now() - member.dialledAt >= everyMs
        : active === "" && member.connection && (mayForward || waited >= this.#settings.reconnectMs);
      if (!due) continue;
      member.dialledAt = now();
      this.#start(member.address, false, { spare: true });
    }
  }

  /**
   * Records the node that a redirect names as active. If it stays out of reach, the standby may forward a new connection.
   *
   * @param {string} node empty = none
   * @param {boolean} unlisted it has not been seen at a configured address
   * @param {number} lostActiveAt
   */
  recordNamedActive(node, unlisted, lostActiveAt) {
    this.#unlisted = node !== "" && unlisted;
    if (node !== this.#named.node || this.#named.at < lostActiveAt) this.#named = { node, at: now() };
  }

  /**
   * Whether `address`, which has led to `node`, is likely that of a load balancer.
   *
   * @param {string} address
   * @param {string} node
   */
  suspectsBalancer(address, node) {
    return (this.#unlisted || this.#missesNodes()) && !this.isOneNode(address, node);
  }

  /**
   * Whether `node`, and no other, advertises `address`. That rules out a balancer and a standby that relays.
   *
   * @param {string} address
   * @param {string} node
   */
  isOneNode(address, node) {
    const advertisers = [...this.#nodes].filter(([, { name }]) => name === address);
    return advertisers.length === 1 && advertisers[0][0] === node;
  }

  /**
   * Whether the cluster has nodes that no known address leads to. A configured address that has never answered is assumed to
   * lead to one of them.
   */
  #missesNodes() {
    const { members } = this.#roster;
    const missing = [...this.#nodes.keys()].filter((name) => members.every(({ node }) => node !== name));
    return missing.length > members.filter(({ followed, node }) => !followed && node === "").length;
  }

  /**
   * @param {Address} address
   * @param {boolean} initial
   * @param {{ spare?: boolean }} how see Member
   */
  #start(address, initial, { spare = false } = {}) {
    if (this.#roster.closed || this.#roster.members.filter(({ scout }) => scout).length >= MAX_SCOUTS) return;
    const scout = new Member(this.#roster, address, this.#settings, { followed: true, scout: true, spare });
    this.#roster.add(scout);
    if (initial) this.#initialScouts.push(scout);
  }
}
