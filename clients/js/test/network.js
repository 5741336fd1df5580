// Names, addresses and servers in virtual time.

import dns from "node:dns";
import net from "node:net";
import { test } from "node:test";
import { Client } from "../src/index.js";
import { Link, LOSSLESS, simulate, SimulatedNode, sleep } from "./simulated.js";

export const texts = (...values) => Buffer.concat(values.flatMap((value) => [Buffer.from([0, value.length]), Buffer.from(value)]));

/** An active node, or a standby if `redirect` has the address of n2. */
export class Server extends SimulatedNode {
  constructor(name, instance, cluster, redirect = null) {
    super(3, 5000, name);
    Object.assign(this, { name, instance, cluster, redirect });
  }

  answer(request) {
    const { name, instance, cluster, redirect } = this;
    if (request.op === "H") new SimulatedNode(LOSSLESS, 5000, name, redirect === null ? "A" : "S", instance, cluster).answer(request);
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
  lookupMs = 1;
  refusing = [];
  clients = [];

  connect({ host }) {
    const socket = new Socket(null);
    const named = !net.isIP(host);
    setTimeout(() => {
      const ip = named ? this.names[host]?.split(" ")[0] : host;
      if (socket.destroyed) return;
      if (!ip) return socket.emit("error", new Error("no name server"));
      if (named) socket.emit("lookup", null, ip);
      if (this.refusing.includes(ip)) return socket.emit("error", Object.assign(new Error("refused"), { syscall: "connect" }));
      if (!this.servers[ip]) return;
      Object.assign(socket, { node: this.servers[ip], remoteAddress: ip });
      socket.node.links.push(socket);
      socket.emit("connect");
    }, named ? this.lookupMs : 1);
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

  /** Takes a lock from `first`, which reports `cluster`. Then DNS fails, and `then` has its IP address. */
  async drop(first, then, cluster) {
    this.servers = { "10.0.0.1": first };
    const lock = await this.start("n1.test").acquire("jobs", { leaseMs: 9000, autoExtend: true });
    if (cluster) first.report(cluster);
    await sleep(100);
    this.names = {};
    this.servers = { "10.0.0.1": then };
    for (const link of first.links) link.destroy();
    return lock;
  }
}

export const networkTest = (name, work) => test(name, (t) => simulate({}, async () => {
  const network = new Network();
  net.connect = (options) => network.connect(options);
  const addressesOf = (host) => network.names[host]?.split(" ").map((address) => ({ address, family: 4 })) ?? [];
  t.mock.method(dns, "lookup", (host, options, done) => { // for scouts and relocation
    if (network.lookupMs > 1) setTimeout(() => done(null, addressesOf(host)), network.lookupMs);
    else process.nextTick(done, null, addressesOf(host));
  });
  try {
    await work(network, t);
  } finally {
    await Promise.all(network.clients.map((client) => client.close()));
  }
}));
