import { now, runningTime } from "./clock.js";
import { ClusterCheck } from "./clusters.js";
import { isPortError } from "./dial.js";
import { HoldfastError } from "./errors.js";
import { Failover } from "./failover.js";
import { redirectRefusal } from "./identity.js";
import { ListedInstances, NoPeersError } from "./listed.js";
import { LastAnswers } from "./lookup.js";
import { Member, MIN_REDIAL_MS } from "./member.js";
import { parseAddress } from "./options.js";
import { OutageLog } from "./outage.js";
import { Scouts } from "./scouts.js";
import { Search } from "./search.js";

/** @typedef {import("./connection.js").Connection} Connection */

/** How many redirects are followed in a row. Nodes that send a client in a circle are left to the search. */
const MAX_HOPS = 3;

/** Bounds the connections to addresses that nodes have named; beyond it the configured ones are asked instead. */
const MAX_FOLLOWED = 8;

/** A node that was only named as active counts as the active node once nothing has refuted that for this long. */
const UNREFUTED_MS = 1000;

/** Who is connected, who is the active, and who is to be asked. */
export class Roster {
  closed = false;
  /** Connection.name of the active; empty = none known. */
  active = "";
  /** Attempts to connect that failed. */
  failures = 0;
  /** Urgent requests that wait for a connection: see overlap.js. */
  urgentWaiters = 0;
  /**
   * Names of addresses: see slowlinks.js.
   *
   * @type {Set<string>}
   */
  slowLinks = new Set();
  /**
   * The members of the configured addresses.
   *
   * @type {Member[]}
   */
  listedMembers = [];
  outageLog = new OutageLog();
  failover = new Failover();
  lastAnswers = new LastAnswers();
  search = new Search(this);

  #settings;
  #events;
  /** @type {Member[]} */
  #members = [];
  /** @type {Set<Promise<void>>} */
  #running = new Set();
  #lostActiveAt = -Infinity;
  #activeSince = -Infinity; // in running time
  /** @type {Connection[]} */
  #usable = [];
  #turn = 0;
  #hops = 0; // redirects followed since a node has served
  /**
   * The last redirect, until a node is active.
   *
   * @type {{address: string, node: string} | null}
   */
  #redirect = null;
  /**
   * The redirect target that last failed and why, until a node is active.
   *
   * @type {{address: string, reason: string} | null}
   */
  #redirectFailure = null;
  /** @type {Set<() => void>} */
  #watchers = new Set();
  /**
   * Addresses named by nodes that are not to be dialled until then.
   *
   * @type {Map<string, number>}
   */
  #shunned = new Map();

  /**
   * @param {import("./options.js").Settings} settings
   * @param {object} events
   * @param {(connection: Connection, push: import("./wire.js").Reply) => void} events.pushed
   * @param {(connection: Connection) => void} events.adrift a connection ended, or does not lead to the active any more
   * @param {(name: string, detail: object) => void} events.tell
   * @param {() => boolean} events.isIdle whether nothing needs a connection
   */
  constructor(settings, events) {
    this.#settings = settings;
    this.#events = events;
    this.isIdle = events.isIdle;
    this.listed = new ListedInstances(settings.addresses);
    this.scouts = new Scouts(this, settings);
    this.clusters = new ClusterCheck(this, settings.addresses.length, () => {
      this.#relist();
      this.tellChange();
    });
  }

  start() {
    const { addresses } = this.#settings;
    this.listedMembers = addresses.map((address) => new Member(this, address, this.#settings));
    for (const member of this.listedMembers) this.add(member);
    // A single address gets two connections, so that a brief drop of one interrupts nothing.
    if (addresses.length === 1) this.add(new Member(this, addresses[0], this.#settings, { spare: true }));
    this.configured = this.#members.length;
    this.scouts.dialNames();
  }

  /**
   * Looks for more ways to the active node, which is unknown or silent.
   *
   * @param {number} [everyMs] see Scouts.dialBalancers
   */
  explore(everyMs = 0) {
    this.scouts.dialNames();
    this.scouts.dialNodes();
    this.scouts.dialBalancers(everyMs, this.#lostActiveAt);
  }

  /**
   * Has each configured address that is not connected dialled within `intervalMs` of its last attempt.
   *
   * @param {number} intervalMs
   */
  redial(intervalMs) {
    for (const member of this.listedMembers) member.want(intervalMs);
  }

  /** Starts the dials that a try waits for, unless another try has just started them. */
  dialFresh() {
    for (const member of this.listedMembers) member.dialFresh(this.failover.allowanceMs);
    this.explore(MIN_REDIAL_MS);
  }

  /**
   * Whether no node is connected, no discovered address is being dialled, and each configured one has failed a dial that
   * began since `time`.
   *
   * @param {number} time
   */
  hasFailedSince(time) {
    if (this.#members.some(({ connection, followed }) => connection || followed)) return false;
    return this.listedMembers.every(({ failedDialAt }) => failedDialAt >= time);
  }

  /**
   * Whether to dial an address that a node has named, given that its node is not connected. An earlier connection to a followed
   * address does not prevent that, because it may have been relayed to another node.
   *
   * @param {import("./options.js").Address} address
   */
  mayDial({ name }) {
    const covered = this.#members.some(({ address, followed, connection }) => address.name === name && !(followed && connection));
    return this.#settings.follow !== "configured" && !this.closed && !covered;
  }

  /** @returns {readonly Member[]} */
  get members() {
    return this.#members;
  }

  configured = 0;

  /** @param {Member} member */
  add(member) {
    this.#members.push(member);
    const life = member.run().finally(() => this.#running.delete(life));
    this.#running.add(life);
  }

  /** @param {Error} reason */
  async close(reason) {
    this.closed = true;
    for (const member of [...this.#members]) member.close(reason);
    await Promise.all(this.#running);
  }

  // Whom to ask.

  /** The next usable connection, or undefined. */
  pick() {
    this.#turn = (this.#turn + 1) % (this.#usable.length || 1);
    return /** @type {Connection | undefined} */ (this.#usable[this.#turn]);
  }

  /**
   * A usable connection that is idle, or has a response to a request that was sent after `since`.
   *
   * @param {number} since
   */
  caughtUp(since) {
    return this.#usable.find(({ pending, answered }) => pending === 0 || answered > since);
  }

  /**
   * Calls `watcher` at the next change, once. Returns what calls that off.
   *
   * @param {() => void} watcher
   */
  onChange(watcher) {
    this.#watchers.add(watcher);
    return () => this.#watchers.delete(watcher);
  }

  /** Whether any node is connected. */
  get answering() {
    return this.#members.some((member) => member.connection);
  }

  /**
   * Whether the first attempt to reach a configured address is still under way: failures of another one, dialled again and
   * again, do not count for it.
   */
  get untried() {
    return this.scouts.untried || this.#configured().some(({ connection, error }) => !connection && !error);
  }

  /** Whether a new client still waits for a first lookup, or for the addresses that it has to compare. */
  get isStarting() {
    return this.clusters.isWaiting || this.listedMembers.some(({ isResolving }) => isResolving);
  }

  /** The refusal, if every configured address refuses this client, is too old, or speaks another protocol. */
  get refusal() {
    const errors = this.#configured().map(({ connection, error }) => (connection ? null : error));
    const isRefusal = (/** @type {any} */ error) => isPortError(error) || ["UNAUTHORIZED", "UPGRADE_NEEDED"].includes(error?.code);
    return errors.every(isRefusal) ? errors[0] : null;
  }

  #configured() {
    return this.#members.filter((member) => !member.followed);
  }

  /** The configured addresses, with what is wrong with each. */
  describe() {
    const { conflict } = this.clusters;
    if (conflict) return conflict.reason;
    const explained = this.#members.filter(({ connection }) => connection?.standby && connection.outageReason);
    const reasons = new Map(explained.map(({ address, connection }) => [address.name, connection?.outageReason]));
    const texts = [...this.#configured(), ...explained].map(({ address, connection, error }) => {
      if (reasons.has(address.name)) return `${address.name}: ${reasons.get(address.name)}`;
      if (connection) return `${address.name}: ${connection.standby ? "a standby" : "connected, but it has not answered"}`;
      return `${address.name}: ${error ? messageOf(error) : "not connected yet"}`;
    });
    const to = this.#redirect;
    if (to && !this.#find(to.address, to.node)?.connection) {
      const why = this.#redirectFailure?.address === to.address ? ` (${this.#redirectFailure.reason})` : "";
      texts.push(`redirected to node "${to.node}" at ${to.address}, which was not reached${why}: if that node is running, add an ` +
        "address of it that this machine can reach, or set HOLDFAST_NATIVE_STANDBY=forward on the nodes");
    }
    return [...new Set(texts)].join("; ");
  }

  /** @param {Connection} connection */
  isActive(connection) {
    return connection.name === this.active && !connection.ended;
  }

  status() {
    return { active: this.active || null, connections: this.#members.map((member) => member.status()) };
  }

  // What members report.

  /**
   * @param {Member} member
   * @param {Connection} connection
   */
  joined(member, connection) {
    const { welcome, name } = connection;
    member.connection = connection;
    member.node = welcome.node ?? "";
    member.error = null;
    member.lost = null;
    connection.standby = welcome.role !== "A";
    this.failover.welcomed(member.connectMs);
    this.clusters.welcomed(member.connectMs);
    this.#events.tell("connect", { address: member.address.name, node: member.node });
    const rivals = this.#rivals(connection);
    if (rivals.length > 0) {
      for (const rival of rivals) rival.doubt();
    } else if (!connection.standby) {
      this.#hops = 0;
      this.#setActive(name);
    } else if (this.active === "" && welcome.active) {
      this.#leadTo(connection, welcome.active, welcome.activeNode ?? "");
    }
    this.#relist();
    this.tellChange();
  }

  /**
   * The connections to the active, if a new one leads to another node that says it is the active. While a cluster is split
   * both may be right, and locks are known only where they were taken: so the client stays, unless the first turns out to be
   * silent.
   *
   * @param {Connection} connection
   */
  #rivals({ standby, name }) {
    if (standby || this.#hops > 0 || name === this.active) return [];
    return this.connections().filter((other) => other.name === this.active);
  }

  /**
   * @param {Member} member
   * @param {Error} reason
   */
  left(member, reason) {
    const connection = /** @type {Connection} */ (member.connection);
    member.lost = this.clusters.identityToKeep(member, connection.identity);
    member.connection = null;
    member.error = reason;
    if (member.lost) member.want();
    if (connection.name === this.active && !this.connections().some(({ name }) => name === this.active)) {
      this.#forgetActive();
      this.search.forget();
    }
    if (member.followed) this.#remove(member);
    this.#relist();
    this.tellChange();
    this.#events.tell("disconnect", { address: member.address.name, node: member.node, error: reason });
    this.#events.adrift(connection);
  }

  /**
   * @param {Member} member
   * @param {Error} error
   */
  unreachable(member, error) {
    if (member.followed) {
      this.#remove(member);
      if (!member.scout) this.#shunned.set(member.address.name, now() + MIN_REDIAL_MS);
    }
    if (!isExcused(member, error)) member.failedDialAt = member.dialledAt;
    this.attemptFailed(member, error);
  }

  /**
   * @param {Member} member which may have further attempts pending
   * @param {Error} error
   */
  attemptFailed(member, error) {
    if (!member.scout && !isExcused(member, error)) this.failures++;
    member.error = error;
    member.lost = null;
    if (isNewInstance(error)) this.redial(MIN_REDIAL_MS);
    if (member.redirector) this.#redirectFailed(member.address.name, messageOf(error));
    this.#relist();
    this.tellChange();
  }

  /**
   * @param {string} address
   * @param {string} reason
   */
  #redirectFailed(address, reason) {
    if (this.closed || (this.#redirectFailure?.address === address && this.#redirectFailure.reason === reason)) return;
    this.#redirectFailure = { address, reason };
    this.#events.tell("warning", new HoldfastError("NO_ACTIVE", `cannot follow a redirect to ${address}: ${reason}`));
  }

  /**
   * @param {Connection} connection
   * @param {import("./wire.js").Reply} push
   */
  pushed(connection, push) {
    if (push.op === "M") {
      this.failover.restart();
      this.moved(connection, push.address, push.node);
    } else if (push.op === "N") {
      this.scouts.setNodes(push.nodes ?? "", push.cluster);
      this.#compareAgain(connection);
      this.#relist();
      this.tellChange();
    } else {
      this.#events.pushed(connection, push);
    }
  }

  /**
   * Closes a connection whose node has just stated the ID of a second cluster. The peers in its welcome may be outdated, so
   * only its next welcome can get the list refused.
   *
   * @param {Connection} connection
   */
  #compareAgain(connection) {
    const member = this.listedMembers.find((listed) => listed.connection === connection);
    const error = member && this.clusters.compare(member, connection.identity);
    if (!error) return;
    connection.end(new Error(error.message));
    member.want();
  }

  // Who the active is.

  /**
   * A node said that it is not the active, and which one is.
   *
   * @param {Connection} connection
   * @param {string} [address] empty = it knows none
   * @param {string} [node]
   */
  moved(connection, address = "", node = "") {
    if (!connection.ended) { // else it speaks of the past
      if (connection.name === this.active) this.#forgetActive();
      for (const other of this.connections()) {
        if (other.name !== connection.name) continue;
        other.standby = true;
        other.outageReason = connection.outageReason;
      }
    }
    this.scouts.recordNamedActive(node, this.#configured().every((member) => member.node !== node), this.#lostActiveAt);
    this.#redirect = null;
    if (this.active === "" && address !== "") this.#leadTo(connection, address, node);
    this.#relist();
    this.#events.adrift(connection);
  }

  /**
   * A node served a request: it is the active, whatever it said of itself before.
   *
   * @param {Connection} connection
   */
  serves(connection) {
    this.outageLog.served(now());
    if ((connection.name === this.active && this.#hops === 0) || connection.ended) return;
    this.#hops = 0;
    this.#setActive(connection.name);
    this.#relist();
  }

  /**
   * Lets requests go to a node although it has said that it is a standby.
   *
   * @param {Connection} connection
   */
  trust(connection) {
    connection.standby = false;
    this.#relist();
  }

  /** @param {string} name */
  #setActive(name) {
    const changed = name !== this.active;
    this.active = name;
    if (changed) this.#activeSince = runningTime();
    this.#redirect = this.#redirectFailure = null;
    for (const connection of this.connections()) if (connection.name === name) connection.standby = false;
    if (changed) this.#events.tell("active", { node: name });
  }

  #forgetActive() {
    this.search.lost = this.#hops === 0;
    this.active = "";
    this.#lostActiveAt = now();
    if (this.#hops === 0 || runningTime() - this.#activeSince >= UNREFUTED_MS) this.failover.restart();
  }

  connections() {
    return this.#members.flatMap(({ connection }) => connection ?? []);
  }

  /**
   * Makes the node at `address`, called `node`, the active if it is connected. Otherwise dials both that address and the one
   * where the node was last seen: the first may be meant for another network, or the node may have moved.
   *
   * @param {Connection} source of the redirect
   * @param {string} address
   * @param {string} node
   */
  #leadTo(source, address, node) {
    this.#redirect = { address, node };
    this.#checkTargets(source, address, node);
    const member = this.#find(address, node);
    if (!member?.connection) {
      member?.want();
      return this.#follow(source, address);
    }
    if (this.#hops === MAX_HOPS) return;
    this.#hops++;
    this.search.lost = false;
    this.#setActive(member.connection.name);
  }

  /**
   * Refuses another cluster on the connections that a redirect would reuse, open or being dialled. Configured addresses are
   * the user's choice.
   *
   * @param {Connection} source
   * @param {string} address
   * @param {string} node
   */
  #checkTargets({ identity }, address, node) {
    for (const member of this.#leadingTo(address, node)) {
      if (this.#settings.addresses.some(({ name }) => name === member.address.name)) continue;
      const { connection } = member;
      if (!connection && identity.cluster) member.redirector = identity;
      const reason = connection && redirectRefusal(identity, connection.identity);
      if (!reason) continue;
      connection.end(new Error(reason));
      this.#redirectFailed(member.address.name, reason);
    }
  }

  /**
   * @param {string} address
   * @param {string} node
   */
  #leadingTo(address, node) {
    return this.#members.filter((member) => (node !== "" && member.node === node) || member.address.name === address);
  }

  /**
   * Of several ways to a node one that is connected is the best, then a configured one: the address that a node names may
   * be meant for another network.
   *
   * @param {string} address
   * @param {string} node
   */
  #find(address, node) {
    /** @param {Member} member */
    const rank = (member) => (member.connection ? 2 : 0) + (member.followed ? 0 : 1);
    return this.#leadingTo(address, node).sort((a, b) => rank(b) - rank(a))[0];
  }

  /**
   * @param {Connection} source
   * @param {string} name
   */
  #follow(source, name) {
    const address = parseAddress(name);
    const full = this.#members.filter(({ followed, scout }) => followed && !scout).length >= MAX_FOLLOWED;
    if (!address || full || !this.mayDial(address)) return;
    if ((this.#shunned.get(address.name) ?? 0) > now()) return;
    const member = new Member(this, address, this.#settings, { followed: true });
    member.redirector = source.identity;
    this.add(member);
  }

  /** @param {Member} member */
  #remove(member) {
    this.#members = this.#members.filter((other) => other !== member);
    for (const [name, until] of this.#shunned) if (until <= now()) this.#shunned.delete(name);
  }

  /**
   * Finds the usable connections. They are the first of these that exist: the direct connections to the active node, which
   * no relay can stall; the others to that node; all that are not known to lead to standbys. A new client has none
   * until it has compared its addresses.
   */
  #relist() {
    this.clusters.update();
    const candidates = this.clusters.hasPassed ? this.connections().filter(({ standby }) => !standby) : [];
    const actives = candidates.filter(({ name }) => name === this.active);
    const direct = actives.filter(({ address, name }) => this.scouts.isOneNode(address, name));
    const before = this.#usable;
    this.#usable = [direct, actives].find(({ length }) => length > 0) ?? candidates;
    if (this.#usable.length !== before.length || this.#usable.some((connection, i) => connection !== before[i])) this.tellChange();
  }

  /** Another connection may be usable, or fewer can become so. */
  tellChange() {
    const watchers = [...this.#watchers];
    this.#watchers.clear();
    for (const watcher of watchers) watcher();
  }
}

/** @param {Error | null} error */
const isNewInstance = (error) => error instanceof NoPeersError && error.isNewInstance;

/**
 * A new standalone node may be accepted at the next address. That excuses one failure, so that calls still end.
 *
 * @param {Member} member which still has its previous error
 * @param {Error} error
 */
const isExcused = (member, error) => isNewInstance(error) && !isNewInstance(member.error);

/** @param {Error & { errors?: Error[] }} error */
function messageOf(error) {
  return error.message || (error.errors ?? []).map(({ message }) => message).join(", ") || String(error); // AggregateError
}
