// Names, addresses and servers in virtual time.

import dns from "node:dns";
import net from "node:net";
import { test } from "node:test";
import { Client } from "../src/index.js";
import { Link, LOSSLESS, simulate, SimulatedNode, sleep } from "./simulated.js";

export const texts = (...values) => Buffer.concat(values.flatMap((value) => [Buffer.from([0, value.length]), Buffer.from(value)]));

/** An active node, or a standby if `redirect` has the address of n2. */
export class Server extends SimulatedNode {
  peers = "";

  constructor(name, instance, cluster = "", redirect = null) {
    super(3, 5000, name);
    Object.assign(this, { name, instance, cluster, redirect });
  }

  answer(request) {
    const { name, instance, cluster, peers, redirect } = this;
    if (request.op === "H") new SimulatedNode(LOSSLESS, 5000, name, redirect === null ? "A" : "S", instance, cluster, peers).answer(request);
    else if ("ARE".includes(request.op) && redirect !== null) request.reply("M", texts(redirect, redirect && "n2"));
    else super.answer(request);
  }

  report(cluster, nodes = "") {
    this.cluster = cluster;
    for (const link of this.links) link.respond("N\0", 0, "", texts(nodes, cluster));
  }
}

/** A socket that connects only when it is told to. */
class Socket extends Link {
  emit(name, ...details) {
    return name === "connect" && !this.node ? false : super.emit(name, ...details);
  }
}

/** Simulates DNS and TCP. A connection to an IP address without a server hangs. */
export class Network {
  names = { "n1.test": "10.0.0.1", "n2.test": "10.0.0.2" };
  servers = {};
  /** How long the lookups of these names take. */
  slowNames = {};
  refusing = [];
  clients = [];

  #threads = [0, 0]; // when each of Node's threads for lookups is free

  lookup(host, done) {
    this.#threads.sort((a, b) => a - b);
    this.#threads[0] = Math.max(this.#threads[0], performance.now()) + (this.slowNames[host] ?? 0);
    const answer = () => {
      const found = this.names[host]?.split(" ").map((address) => ({ address, family: 4 }));
      done(found ? null : new Error("no name server"), found);
    };
    const ms = this.#threads[0] - performance.now();
    if (ms > 0) setTimeout(answer, ms);
    else process.nextTick(answer);
  }

  /** Waits for the pending lookups, which the next test would share. */
  finishLookups() {
    return sleep(Math.max(...this.#threads) - performance.now() + 1);
  }

  connect({ host, lookup = dns.lookup }) {
    const socket = new Socket(null);
    const open = (error, found) => setTimeout(() => {
      if (socket.destroyed) return;
      if (error) return socket.emit("error", error);
      const ip = found[0].address;
      if (this.refusing.includes(ip)) return socket.emit("error", new Error("refused"));
      if (!this.servers[ip]) return;
      socket.remoteAddress = ip;
      socket.node = this.servers[ip];
      socket.node.links.push(socket);
      socket.emit("connect");
    }, 1);
    if (net.isIP(host)) open(null, [{ address: host }]);
    else lookup(host, { all: true }, open);
    return socket;
  }

  start(...addresses) {
    return this.clients[this.clients.push(new Client(addresses)) - 1];
  }

  /** Starts a standby with the cluster ID `ours` that redirects to a server with the ID `theirs`. */
  cluster(ours, theirs) {
    this.servers = { "10.0.0.1": new Server("n1", "a", ours, "n2.test:7620"), "10.0.0.2": new Server("n2", "b", theirs) };
    return Object.values(this.servers);
  }
}

export const networkTest = (name, work) => test(name, (t) => simulate({}, async () => {
  const network = new Network();
  net.connect = (options) => network.connect(options);
  t.mock.method(dns, "lookup", (host, options, done) => network.lookup(host, done));
  try {
    await work(network, t);
  } finally {
    await Promise.all(network.clients.map((client) => client.close()));
    await network.finishLookups();
  }
}));
