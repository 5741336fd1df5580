// A lease survives the failure of a node, however the client reaches the cluster.

import assert from "node:assert/strict";
import net from "node:net";
import { test } from "node:test";
import { Client } from "../src/index.js";
import { LIST_NODES } from "../src/wire.js";
import { Link, LOSSLESS, LOSSY, NOWHERE, simulate, SimulatedNode, sleep } from "./simulated.js";

const text = (value) => Buffer.concat([Buffer.from([0, value.length]), Buffer.from(value)]);

const DIRECT = { "10.0.0.1": "n1", "10.0.0.2": "n2", "10.0.0.3": "n3" };

/** Three nodes, of which n1 is active. `route` names the node at a host, or nothing if that never answers. */
class Cluster {
  active = "n1";
  redirect = NOWHERE;
  crashed = "";
  silent = "";
  instances = { n1: "a", n2: "b", n3: "c" };
  clusters = { n1: "ours", n2: "ours", n3: "ours" };
  dialled = [];
  #links = [];

  constructor(route) {
    net.connect = ({ host }) => {
      this.dialled.push(host);
      const name = route(host);
      const link = new Link({ receive: (request) => this.#receive(name, request) });
      this.#links.push({ host, name, link });
      return link;
    };
  }

  #receive(name, request) {
    if (!name || name === this.silent) return;
    if (name === this.crashed) return request.link.destroy();
    if ("ARE".includes(request.op) && name !== this.active) return request.reply("M", this.redirect);
    new SimulatedNode(LOSSLESS, 5000, name, name === this.active ? "A" : "S", this.instances[name], this.clusters[name]).answer(request);
    if (request.op === "H" && request.fields.at(-1) & LIST_NODES) {
      const list = "n1=10.0.0.1:7620#a n2=10.0.0.2:7620#b n3=10.0.0.3:7620#c bad=host#d";
      const nodes = Buffer.concat([list, this.clusters[name]].filter(Boolean).map(text));
      setTimeout(() => request.link.respond("N\0", 0, "", nodes), 1); // a Link keeps nothing until somebody listens
    }
  }

  /** @param {string} host whose connections stall */
  freeze(host) {
    for (const entry of this.#links) if (entry.host === host) entry.link.muted = true;
  }

  /** n1 tells its connections that it has stepped down, except those that stall. */
  stepDown() {
    for (const { name, link } of this.#links) if (name === "n1" && !link.muted) link.respond("M\0", 0, "", NOWHERE);
  }

  async failFirst(how) {
    this[how] = "n1";
    if (how === "silent") await sleep(1000);
    else for (const { name, link } of this.#links) if (name === "n1") link.destroy();
    this.active = "n2";
  }
}

/** Runs `work` just before an extension, and then checks that the lock stays held. */
function survives(addresses, route, leaseMs, work) {
  return simulate({}, async () => {
    const cluster = new Cluster(route);
    const client = new Client(addresses);
    try {
      await client.withLock("jobs", { leaseMs, autoExtend: true }, async (lock) => {
        await sleep(leaseMs / 3 - 5);
        await work(cluster);
        await sleep(3 * leaseMs);
        lock.signal.throwIfAborted();
      });
    } finally {
      await client.close();
    }
  });
}

for (const how of ["crashed", "silent"]) {
  test(`the only configured node is ${how}`, () => survives("10.0.0.1", (host) => DIRECT[host], 3000, (cluster) => {
    assert.deepEqual([...new Set(cluster.dialled)], ["10.0.0.1"]);
    return cluster.failFirst(how);
  }));
}

/** A wait that has reached a node reports the outage as its cause. */
const isOutage = (error) => (error.cause ?? error).code === "NO_ACTIVE";

/** Runs `prepare`, expects that no node serves afterwards, and passes the hosts that were dialled to `check`. */
function findsNoActive(options, route, prepare, check) {
  return simulate({}, async () => {
    const cluster = new Cluster(route);
    const client = new Client("10.0.0.1", options);
    try {
      await client.ready();
      await sleep(10);
      await prepare(cluster);
      await assert.rejects(client.acquire("jobs", { waitMs: 10_000 }), isOutage);
      check(cluster.dialled);
    } finally {
      await client.close();
    }
  });
}

for (const [reported, found] of [["ours", "ours"], ["ours", "theirs"], ["ours", ""], ["", "theirs"]]) {
  test(`a new process of cluster "${found}" at an address that cluster "${reported}" reported`, () => simulate({}, async () => {
    const cluster = new Cluster((host) => DIRECT[host]);
    cluster.clusters = { n1: reported, n2: found };
    cluster.instances.n2 = "restarted";
    const client = new Client("10.0.0.1");
    try {
      await sleep(10);
      await cluster.failFirst("crashed");
      const acquired = client.acquire("jobs", { waitMs: 60_000 });
      await (reported === found ? acquired : assert.rejects(acquired, isOutage));
    } finally {
      await client.close();
    }
  }));
}

test("an advertised address is no balancer", () => findsNoActive(
  {},
  (host) => (host === "10.0.0.1" ? "n1" : undefined),
  (cluster) => (cluster.active = ""),
  (dialled) => assert.ok(dialled.filter((host) => host === "10.0.0.1").length <= 5),
));

// Every address leads to the node that was active when it was dialled.
test("a switchover behind relays", () => {
  let active = "n1";
  return survives(Object.keys(DIRECT), () => active, 900, (cluster) => {
    active = "n2";
    Object.assign(cluster, { active, redirect: Buffer.concat([text("10.0.0.2:7620"), text("n2")]) });
  });
});

for (const [name, network, frozen, limitMs] of [
  ["a frozen relay delays no request", "10.0.0", 2, 25],
  ["a silent direct route is left for a relay", "10.0.0", 1, 1500],
  ["a silent route is left although none is known to be direct", "192.0.2", 2, 1500],
]) {
  test(name, () => simulate({}, async () => {
    const cluster = new Cluster((host) => (host.startsWith(network) ? "n1" : undefined)); // the standbys forward
    const client = new Client([1, 2, 3].map((i) => `${network}.${i}`));
    try {
      await sleep(10);
      cluster.freeze(`${network}.${frozen}`);
      const began = performance.now(); // virtual time
      for (let i = 0; i < 6; i++) await client.acquire(`jobs/${i}`);
      assert.ok(performance.now() - began < limitMs, `took ${performance.now() - began} ms`);
    } finally {
      await client.close();
    }
  }));
}

for (let quietMs = 0; quietMs < 1200; quietMs += 50) {
  test(`an acquire follows the election, ${quietMs} ms after the last response`, () => simulate({}, async () => {
    const cluster = new Cluster((host) => DIRECT[host]);
    const client = new Client(Object.keys(DIRECT));
    try {
      await client.acquire("held");
      await sleep(quietMs);
      const elected = cluster.failFirst("silent").then(() => performance.now()); // virtual time
      await client.acquire("fresh");
      const lagMs = performance.now() - await elected;
      assert.ok(lagMs < 110, `${lagMs} ms later`);
    } finally {
      await client.close();
    }
  }));
}

test("a frozen relay behind a balancer is left", () => simulate({}, async () => {
  const cluster = new Cluster((host) => (host === "192.0.2.100" ? "n1" : undefined));
  const client = new Client(["192.0.2.100"]);
  try {
    await sleep(10);
    cluster.freeze("192.0.2.100"); // the connections so far
    const began = performance.now(); // virtual time
    // Some callers meet each connection just before it is closed.
    await Promise.all(Array.from({ length: 40 }, (_, i) => sleep(30 * i).then(() => client.acquire(`jobs/${i}`))));
    assert.ok(performance.now() - began < 2500, `took ${performance.now() - began} ms`); // below the ping timeout
  } finally {
    await client.close();
  }
}));

test("a waiter leaves a frozen relay after a step-down", () => simulate({}, async () => {
  const routes = { "192.0.2.1": "n1", "192.0.2.2": "n1", "192.0.2.3": "n3" };
  const cluster = new Cluster((host) => routes[host]);
  const client = new Client(Object.keys(routes));
  try {
    await sleep(10);
    cluster.freeze("192.0.2.2");
    const began = performance.now(); // virtual time
    const acquires = Promise.all([client.acquire("a"), client.acquire("b")]); // one on each route
    await sleep(100);
    cluster.active = "n3";
    cluster.stepDown();
    await acquires;
    assert.ok(performance.now() - began < 1500, `took ${performance.now() - began} ms`);
  } finally {
    await client.close();
  }
}));

test("a node returns at a new address", () => {
  let routes = DIRECT;
  return survives(Object.keys(DIRECT), (host) => routes[host], 3000, async (cluster) => {
    await cluster.failFirst("crashed");
    await sleep(5000);
    routes = { ...DIRECT, "10.0.0.1": undefined, "10.0.0.9": "n1" };
    Object.assign(cluster, { crashed: "", active: "n1", redirect: Buffer.concat([text("10.0.0.9:7620"), text("n1")]) });
  });
});

test("a standby that may forward is redialled soon", () => {
  let active = "n1";
  return survives("10.0.0.1", (host) => (host === "10.0.0.1" ? active : undefined), 1500, (cluster) => {
    cluster.active = active = "n2";
    cluster.redirect = Buffer.concat([text("10.0.0.2:7620"), text("n2")]);
  });
});

test("a relayed connection does not hide its address", () => {
  const routes = { "10.0.0.1": "n1", "10.0.0.3": "n2" };
  return simulate({}, async () => {
    const cluster = new Cluster((host) => routes[host]);
    cluster.clusters = { n1: "ours", n2: "ours", n3: "ours" };
    const client = new Client("10.0.0.1");
    try {
      await sleep(10);
      await cluster.failFirst("crashed");
      await client.acquire("first");
      cluster.active = routes["10.0.0.3"] = "n3";
      cluster.redirect = Buffer.concat([text("10.0.0.3:7620"), text("n3")]);
      await client.acquire("second");
    } finally {
      await client.close();
    }
  });
});

const BALANCERS = { "to the active": [["n1"], ["n2"]], "round robin": [["n1", "n3", "n2"], ["n3", "n2"]] };

for (const [name, [before, after]] of Object.entries(BALANCERS)) {
  for (const [how, leaseMs] of [["crashed", 300], ["crashed", 3000], ["silent", 3000], ["silent", 12_000]]) {
    test(`a balancer (${name}) notices a ${how} node within a third of ${leaseMs} ms`, () => {
      let targets = before;
      let turn = 0;
      const route = (host) => (host === "10.0.0.100" ? targets[turn++ % targets.length] : undefined);
      return survives("10.0.0.100", route, leaseMs, (cluster) => {
        setTimeout(() => (targets = after), leaseMs / 3);
        return cluster.failFirst(how);
      });
    });
  }
}

test("a failover does not withdraw a ticket that is being confirmed", () => simulate({ features: LOSSY, graceMs: 1000 }, async (client, node) => {
  node.hook = (request) => {
    const first = node.requests("A").length === 1;
    if (request.op === "A") setTimeout(() => node.answer(request), first ? 900 : 50);
    if (request.op === "A" && first) setTimeout(() => request.link.destroy(), 910);
    return request.op === "A" || (request.op === "P" && first);
  };
  const lock = await client.acquire("jobs", { bound: true });
  await sleep(500);
  assert.deepEqual([lock.signal.aborted, node.requests("RC").length], [false, 0]);
}));

test("a release is not replayed while the key is held again", () => simulate({ features: LOSSY }, async (client, node) => {
  await (await client.acquire("jobs")).release();
  const pending = [];
  node.intercept("A", (request) => pending.push(request));
  const acquiring = client.acquire("jobs");
  await sleep(1);
  node.hook = ({ op }) => op === "H" || op === "R"; // no node serves for a second
  node.token = 2;
  node.requests("R")[0].link.destroy();
  setImmediate(() => {
    node.answer(pending[0]);
    pending[0].link.destroy();
  });
  const lock = await acquiring;
  await sleep(100);
  const before = node.requests("R").length;
  await sleep(900);
  node.hook = () => false;
  await sleep(10_000);
  assert.deepEqual([lock.signal.aborted, node.requests("R").length], [false, before]);
}));

test("a grant that a replay finds is not released while the key is held again", () => simulate({ features: LOSSY }, async (client, node) => {
  await (await client.acquire("jobs")).release();
  const lookups = [];
  node.intercept("A", (request) => lookups.push(request));
  node.requests("A")[0].link.destroy();
  await sleep(10);
  node.token = 2;
  await client.acquire("jobs");
  const before = node.requests("R").length;
  node.token = 1;
  node.answer(lookups[0]);
  await sleep(5000);
  assert.equal(node.requests("R").length, before);
}));
