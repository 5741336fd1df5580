// Three real nodes that are killed, paused and restarted while the client works: no caller notices.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Client } from "../src/index.js";
import { Crowd, Load, WAITERS } from "./crowd.js";
import { Cluster, NOTICES_SILENCE } from "./nodes.js";

/**
 * @param {(cluster: Cluster, client: Client) => Promise<void>} work
 * @param {object} [options] the client's
 * @param {Record<string, string>} [settings] the nodes'
 */
async function withCluster(work, options, settings) {
  const cluster = new Cluster(undefined, settings);
  try {
    await cluster.start();
    const client = new Client(cluster.addresses, options);
    try {
      await client.ready();
      await work(cluster, client);
    } finally {
      await client.close();
    }
  } finally {
    await cluster.end();
  }
}

/** Lets the active fail while somebody holds and waits. */
async function rideOut(cluster, client, strike, mend) {
  const crowd = new Crowd(client);
  await crowd.gather(cluster.nodes[0]);
  await cluster.settled();
  await strike(cluster.nodes[0]);
  await client.withLock("fresh", () => {}); // it waits for the next active
  await cluster.settled({ active: 1, nodes: 2 });
  await client.withLock("fresh", () => {});
  assert.equal(client.status().active, "n2");
  await crowd.check();
  await mend(cluster.nodes[0]);
  await cluster.settled();
  await client.withLock("fresh", () => {});
  assert.equal(client.status().active, "n1");
}

const timeout = 120_000;

test("the active is killed", { timeout }, () =>
  withCluster((cluster, client) => rideOut(cluster, client, (node) => node.stop("SIGKILL"), (node) => node.start())));

// Its connections stand, and nothing comes: the client asks the others long before its ping timeout.
test("the active falls silent", { timeout }, () =>
  withCluster(
    (cluster, client) => rideOut(cluster, client, (node) => node.pause(), (node) => node.signal("SIGCONT")),
    { pingIntervalMs: 600_000, pingTimeoutMs: 600_000 },
    NOTICES_SILENCE,
  ));

test("a rolling restart under load", { timeout }, () =>
  withCluster(async (cluster, client) => {
    const crowd = new Crowd(client);
    await crowd.gather(cluster.nodes[0]);
    const load = new Load(client, 200 - WAITERS);
    for (const node of [...cluster.nodes].reverse()) {
      await load.more();
      await node.stop();
      await load.more();
      await node.start();
      await cluster.settled({ load: true });
    }
    await load.more();
    await load.finish();
    await crowd.check();
  }));
