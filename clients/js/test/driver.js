// Drives the client for the conformance suite (docs/internals/writing-a-client.md): commands on standard input, answers on standard
// output, one JSON object a line.

import { createInterface } from "node:readline";
import { Client } from "../src/index.js";

/** @type {Client} */
let client;

/** Acquires by their ids: how to cancel them, and what became of them. */
const acquires = new Map();

/** Followers by their keys. */
const followers = new Map();

const OPTIONS = {
  owner: "owner", auth_token: "authToken", ping_ms: "pingIntervalMs", ping_timeout_ms: "pingTimeoutMs",
  patience: "patience", reconnect_ms: "reconnectMs", release_retry_ms: "releaseRetryMs", follow: "follow",
};

const WORDS = {
  NOT_ACQUIRED: "not-acquired", LOST: "not-held", RELEASED: "not-held", NO_ACTIVE: "no-active", CLOSED: "closed",
  UNAUTHORIZED: "unauthorized", MISMATCH: "mismatch", SERVER: "server", INVALID_ARGUMENT: "unsupported",
  UPGRADE_NEEDED: "server",
};

const say = (answer) => process.stdout.write(`${JSON.stringify(answer)}\n`);

function fail(id, error) {
  const word = error.name === "AbortError" ? "cancelled" : WORDS[error.code];
  if (!word) process.stderr.write(`${error.stack}\n`);
  say({ id, ok: false, error: word ?? "server", code: error.serverCode, message: error.message });
}

const listed = (holders) => ({
  holders: holders.map(({ owner, value, token, weight, slotNumbers, resource }) => ({
    owner, value, token: token ?? 0, weight, slot_numbers: slotNumbers, resource: resource ?? "",
  })),
  total: holders.total, slots_used: holders.slotsUsed,
});

/** Starts a block. `lock` resolves once its work runs; `leave` lets the work return, and resolves with the block's outcome. */
function enter(key, options) {
  let finish, outcome;
  const finished = new Promise((resolve) => (finish = resolve));
  const lock = new Promise((resolve, reject) => {
    outcome = client.withLock(key, options, (granted) => {
      resolve(granted);
      return finished;
    });
    outcome.catch(reject);
  });
  const leave = () => {
    finish();
    return outcome;
  };
  return { lock, leave };
}

const commands = {
  new({ addrs, options = {} }) {
    const given = Object.entries(options).filter(([name]) => OPTIONS[name]);
    client = new Client(addrs, Object.fromEntries(given.map(([name, value]) => [OPTIONS[name], value])));
    return { ops: ["holders", "follow", "weight", "block", "max-hold", "pools", "extend-token"] };
  },

  async acquire({
    id, key, lease_ms: leaseMs, wait_ms: waitMs, max_hold_ms: maxHoldMs, mode, slots, weight, auto_extend: autoExtend, bound, ticket, block,
    resource,
  }) {
    const controller = new AbortController();
    const options = {
      leaseMs, waitMs, maxHoldMs, slots: slots || undefined, autoExtend, bound, shared: mode === "shared", signal: controller.signal,
      weight, resource, ticket: ticket ? Buffer.from(ticket, "hex") : undefined,
      onLost: ({ reason }) => say({ event: "lost", lock: id, reason }),
    };
    const { lock, leave } = block ? enter(key, options) : { lock: client.acquire(key, options) };
    acquires.set(id, { controller, lock, leave });
    const { token, remainingMs, slotNumbers, resource: granted } = await lock;
    return { token, until_ms: Math.floor(remainingMs), slot_numbers: slotNumbers, resource: granted ?? "" };
  },

  async release({ lock }) {
    const { lock: granted, leave } = acquires.get(lock);
    await (leave ? leave() : (await granted).release());
  },

  async extend({ lock: of, lease_ms: leaseMs }) {
    const lock = await acquires.get(of).lock;
    await lock.extend(leaseMs);
    return { until_ms: Math.floor(lock.remainingMs) };
  },

  async "extend-token"({ key, token, lease_ms: leaseMs }) {
    await client.extend(key, token, leaseMs);
  },

  async follow({ key }) {
    if (!followers.has(key)) followers.set(key, client.follow(key));
    const { value, done } = await followers.get(key).next();
    return done ? { ok: false, error: "closed" } : listed(value);
  },

  holders: async ({ key }) => listed(await client.holders(key)),
  disable: ({ key, resource, reason }) => client.disable(key, resource, reason),
  enable: ({ key, resource }) => client.enable(key, resource),
  cancel: ({ target }) => acquires.get(target)?.controller.abort(),
  held: async ({ lock }) => ({ held: (await acquires.get(lock).lock).held }),
  ready: () => client.ready(),
  ping: () => client.ready(),
  close: () => client.close(),
};

async function obey(command) {
  const { id, op } = command;
  if (!commands[op]) return say({ id, ok: false, error: "unsupported", message: `unknown op ${op}` });
  try {
    say({ id, ok: true, ...(await commands[op](command)) });
  } catch (error) {
    fail(id, error);
  }
}

const input = createInterface({ input: process.stdin });
input.on("line", (line) => obey(JSON.parse(line)));
input.on("close", () => client?.close());
