// What users pass in: checked in one place, so that nothing wrong is passed over in silence or travels any further.

import { hostname } from "node:os";
import { basename } from "node:path";
import { types } from "node:util";
import {
  CONTROLS, MAX_KEY_BYTES, MAX_OWNER_BYTES, MAX_REASON_BYTES, MAX_RESOURCE_BYTES, MAX_VALUE_BYTES, MAX_WEIGHT, TICKET_BYTES,
} from "./wire.js";

export const DEFAULT_PORT = 7620;
export const MAX_ADDRESSES = 64;
export const MAX_AUTH_BYTES = 4096; // a hello with the longest owner stays well within one frame
/** The key of an internal option: a function that reads the auth token from its file again. */
export const RELOAD_TOKEN = Symbol("reload the auth token");
/** The key of an internal option: the others come from the environment, and leave TLS neither on nor off. */
export const TLS_UNSET_IN_ENV = Symbol("HOLDFAST_TLS is not set");
const DAY_MS = 86_400_000;
const U32 = 2 ** 32 - 1;

export const CLIENT_OPTIONS = [
  "owner", "authToken", "tls", "reconnectMs", "releaseRetryMs", "pingIntervalMs", "pingTimeoutMs",
  "follow", "patience",
];
const ACQUIRE_OPTIONS = [
  "leaseMs", "waitMs", "shared", "slots", "autoExtend", "maxHoldMs", "bound", "ticket", "signal", "onContended", "onLost",
  "resize", "value", "weight", "owner", "resource",
];
const TRY_OPTIONS = [...ACQUIRE_OPTIONS, "holdAtLeastMs"];

/**
 * `ip` is the one of the host's to dial. With `instance`, only that process is accepted there, or another of `cluster`.
 *
 * @typedef {{ host: string, port: number, name: string, ip?: string, instance?: string, cluster?: string }} Address
 */

/**
 * @typedef {object} Settings
 * @property {Address[]} addresses
 * @property {string} owner
 * @property {() => string} authToken returns the current one
 * @property {Record<string, any> | null} tls for every address
 * @property {string} tokenTlsAdvice empty unless TLS is neither on nor off and there is an auth token, which a reload never empties
 * @property {number} reconnectMs
 * @property {number} releaseRetryMs
 * @property {number} pingIntervalMs
 * @property {number} pingTimeoutMs
 * @property {"any" | "configured"} follow
 * @property {boolean} patience
 */

/**
 * @param {string} what the argument
 * @param {string} problem
 * @param {new (message: string) => Error} [Kind]
 */
export function invalid(what, problem, Kind = RangeError) {
  return Object.assign(new Kind(`${what}: ${problem}`), { code: "INVALID_ARGUMENT" });
}

/**
 * @param {unknown} options
 * @param {string[]} known
 * @returns {Record<string, any>}
 */
function checkNames(options, known) {
  if (options === undefined) return {};
  if (typeof options !== "object" || options === null) {
    throw invalid("options", `${show(options)}; must be an object`, TypeError);
  }
  for (const name of Object.keys(options)) {
    if (!known.includes(name)) throw invalid(name, `no such option; there are ${known.join(", ")}`, TypeError);
  }
  return options;
}

/** @param {unknown} value */
function show(value) {
  return typeof value === "string" ? JSON.stringify(value) : String(value);
}

/**
 * @param {Record<string, any>} options
 * @param {string} name
 * @param {number} least
 * @param {number} most
 * @param {number} otherwise
 * @returns {number}
 */
function readNumber(options, name, least, most, otherwise) {
  const value = options[name];
  if (value === undefined) return otherwise;
  if (typeof value !== "number") throw invalid(name, `${show(value)}; must be a number`, TypeError);
  if (!(value >= least && value <= most)) throw invalid(name, `${value}; must be ${least} to ${most}`);
  return value;
}

/**
 * Whole milliseconds, rounded up so that nothing positive becomes 0, which means something else.
 *
 * @param {Record<string, any>} options
 * @param {string} name
 * @param {number} otherwise
 */
const readMs = (options, name, otherwise) => Math.ceil(readNumber(options, name, 0, U32, otherwise));

/**
 * @template T
 * @param {Record<string, any>} options
 * @param {string} name
 * @param {string} type
 * @param {T} otherwise
 * @returns {T}
 */
function readTyped(options, name, type, otherwise) {
  const value = options[name];
  if (value === undefined) return otherwise;
  if (typeof value !== type) throw invalid(name, `${show(value)}; must be a ${type}`, TypeError);
  return value;
}

/**
 * @param {Record<string, any>} options
 * @returns {AbortSignal | undefined}
 */
export function readSignal({ signal }) {
  // Under jsdom, the global AbortSignal is not Node's.
  if (signal === undefined || signal instanceof AbortSignal || signal?.[Symbol.toStringTag] === "AbortSignal") return signal;
  throw invalid("signal", `${show(signal)}; must be an AbortSignal`, TypeError);
}

/**
 * @param {Record<string, any>} options
 * @returns {Uint8Array | undefined}
 */
function readTicket({ ticket }) {
  if (ticket === undefined) return undefined;
  if (!types.isUint8Array(ticket)) throw invalid("ticket", `${show(ticket)}; must be a Uint8Array`, TypeError);
  if (ticket.length !== TICKET_BYTES) throw invalid("ticket", `${ticket.length} bytes; must be ${TICKET_BYTES}`);
  if (ticket.every((byte) => byte === 0)) throw invalid("ticket", "all zero, which means none; must be random bytes");
  return Uint8Array.from(ticket);
}

/**
 * @param {string | readonly string[]} addresses
 * @param {unknown} [given]
 * @returns {Settings}
 */
export function readClientOptions(addresses, given) {
  const options = checkNames(given, CLIENT_OPTIONS);
  const { tls = false, follow = "any" } = options;
  if (typeof tls !== "boolean" && (typeof tls !== "object" || tls === null)) {
    throw invalid("tls", `${show(tls)}; must be true, false or the options of tls.connect`, TypeError);
  }
  if (follow !== "any" && follow !== "configured") throw invalid("follow", `${show(follow)}; must be "any" or "configured"`);
  const authToken = readTyped(options, "authToken", "string", "");
  if (Buffer.byteLength(authToken) > MAX_AUTH_BYTES) throw invalid("authToken", `must be at most ${MAX_AUTH_BYTES} bytes`);
  const off = TLS_UNSET_IN_ENV in options ? "set HOLDFAST_TLS=false" : "pass tls: false";
  return {
    addresses: readAddresses(addresses),
    owner: checkText("owner", readTyped(options, "owner", "string", defaultOwner()), 0, MAX_OWNER_BYTES),
    authToken: /** @type {any} */ (options)[RELOAD_TOKEN] ?? (() => authToken),
    tls: tls === true ? {} : tls || null,
    tokenTlsAdvice: authToken && options.tls === undefined ? `TLS is used because of the auth token; to send it in clear text, ${off}` : "",
    reconnectMs: readNumber(options, "reconnectMs", 1, DAY_MS, 3000),
    releaseRetryMs: readNumber(options, "releaseRetryMs", 1, DAY_MS, 5000),
    pingIntervalMs: readNumber(options, "pingIntervalMs", 1, DAY_MS, 5000),
    pingTimeoutMs: readNumber(options, "pingTimeoutMs", 1, DAY_MS, 3000),
    follow,
    patience: readTyped(options, "patience", "boolean", false),
  };
}

/**
 * Call it before quoting any address of a list: a password with a comma spans two of them.
 *
 * @param {string} name of the option or variable
 * @param {string} list
 */
export function refuseLogin(name, list) {
  if (list.includes("@")) throw invalid(name, "an address has a login (the part before @): write it as host:port, and give an auth token separately");
}

/** @param {string | readonly string[]} given */
function readAddresses(given) {
  const names = typeof given === "string" ? given.split(",") : given;
  if (!Array.isArray(names)) throw invalid("addresses", `${show(given)}; must be "host:port", or several in an array`, TypeError);
  refuseLogin("addresses", names.join());
  if (names.length < 1 || names.length > MAX_ADDRESSES) {
    throw invalid("addresses", `${names.length}; must be 1 to ${MAX_ADDRESSES}`);
  }
  const addresses = names.map((name) => {
    const address = typeof name === "string" ? parseAddress(name.trim(), DEFAULT_PORT) : null;
    if (!address) throw invalid("addresses", `${show(name)}; must be host:port, such as "10.0.0.1:${DEFAULT_PORT}"`);
    return address;
  });
  const twice = addresses.find(({ name }, i) => addresses.findIndex((other) => other.name === name) !== i);
  if (twice) throw invalid("addresses", `${twice.name} is there twice`);
  return addresses;
}

/**
 * @param {string} name host:port or [IPv6]:port
 * @param {number} [defaultPort] for a host alone
 * @returns {Address | null}
 */
export function parseAddress(name, defaultPort = 0) {
  const match = /^(?:\[([0-9A-Fa-f:.%\w]+)\]|([^\s:[\]/@]{1,253}))(?::(\d{1,5}))?$/.exec(name);
  if (!match) return null;
  const host = match[1] ?? match[2];
  const port = match[3] === undefined ? defaultPort : Number(match[3]);
  if (port < 1 || port > 65535) return null;
  return { host, port, name: `${match[1] ? `[${host}]` : host}:${port}` };
}

/** Without the permission, Deno would throw, or in a terminal stop at a prompt. */
function readHostName() {
  const permission = /** @type {any} */ (globalThis).Deno?.permissions?.querySync?.({ name: "sys", kind: "hostname" });
  return !permission || permission.state === "granted" ? hostname() : "unknown";
}

/** host/program:pid, as the other clients say it. */
function defaultOwner() {
  const name = `${readHostName()}/${basename(process.argv[1] ?? "node")}`.replace(/[\u0000-\u001F\u007F]/g, "_");
  const pid = `:${process.pid}`;
  let cut = name;
  while (Buffer.byteLength(cut) > MAX_OWNER_BYTES - pid.length) cut = cut.slice(0, -1);
  return cut.replace(/\p{Surrogate}/gu, "") + pid;
}

/**
 * @param {string} what
 * @param {string} text
 * @param {number} least bytes
 * @param {number} most bytes
 */
function checkText(what, text, least, most) {
  const bytes = Buffer.byteLength(text);
  if (bytes < least || bytes > most) throw invalid(what, `${bytes} bytes; must be ${least} to ${most}`);
  if (CONTROLS.test(text) || /\p{Surrogate}/u.test(text)) {
    throw invalid(what, `${JSON.stringify(text)}; must have no control characters and no halves of surrogate pairs`);
  }
  return text;
}

/**
 * The owner of one acquire often comes from a request header, so it is made valid instead of being refused.
 *
 * @param {Record<string, any>} options
 * @returns {string}
 */
function readOwner({ owner }) {
  if (owner === undefined || owner === null) return "";
  if (!["string", "number", "bigint"].includes(typeof owner)) {
    throw invalid("owner", `${show(owner)}; must be a string, a number or null`, TypeError);
  }
  const text = String(owner).replace(/[\u0000-\u001F\u007F\p{Surrogate}]/gu, "_");
  if (Buffer.byteLength(text) <= MAX_OWNER_BYTES) return text;
  const bytes = Buffer.alloc(MAX_OWNER_BYTES);
  const length = bytes.write(text, 0); // only whole characters
  return bytes.toString("utf8", 0, length);
}

/**
 * Its errors do not quote the value, which must stay out of logs.
 *
 * @param {Record<string, any>} options
 * @returns {string}
 */
function readValue({ value = "" }) {
  if (value === "") return value;
  if (typeof value !== "string") throw invalid("value", `of type ${value === null ? "null" : typeof value}; must be a string`, TypeError);
  const bytes = Buffer.byteLength(value);
  if (bytes > MAX_VALUE_BYTES) throw invalid("value", `${bytes} bytes; must be 0 to ${MAX_VALUE_BYTES}`);
  if (/\p{Surrogate}/u.test(value)) throw invalid("value", "half of a surrogate pair; must be valid text");
  return value;
}

/**
 * @param {unknown} key
 * @returns {string}
 */
export function readKey(key) {
  if (typeof key !== "string") throw invalid("key", `${show(key)}; must be a string`, TypeError);
  return checkText("key", key, 1, MAX_KEY_BYTES);
}

/**
 * @param {unknown} text the name of a resource
 * @param {boolean} [pattern] it may also be a prefix and "*", or "*" alone
 * @returns {string}
 */
function readResource(text, pattern = false) {
  if (typeof text !== "string") throw invalid("resource", `${show(text)}; must be a string`, TypeError);
  const wildcard = pattern && text.endsWith("*");
  const name = checkText("resource", wildcard ? text.slice(0, -1) : text, wildcard ? 0 : 1, MAX_RESOURCE_BYTES);
  if (name.includes("*")) throw invalid("resource", `${show(text)}; a name cannot contain "*", and only the pattern of an acquire may end with it`);
  return text;
}

/**
 * @param {unknown} key
 * @param {unknown} name
 * @param {unknown} options
 * @returns {import("./pools.js").Target}
 */
export function readTarget(key, name, options) {
  return { key: readKey(key), resource: readResource(name), signal: readSignal(checkNames(options, ["signal"])) };
}

/**
 * @param {unknown} reason
 * @returns {string}
 */
export function readReason(reason) {
  if (typeof reason !== "string") throw invalid("reason", `${show(reason)}; must be a string`, TypeError);
  return checkText("reason", reason, 1, MAX_REASON_BYTES);
}

/**
 * @param {unknown} key
 * @param {unknown} token
 * @returns {import("./bytoken.js").Grant}
 */
export function readGrant(key, token) {
  if (typeof token !== "number") throw invalid("token", `${show(token)}; must be a number`, TypeError);
  if (!Number.isSafeInteger(token) || token < 1) throw invalid("token", `${token}; must be the token of a lock`);
  return { key: readKey(key), token: BigInt(token) };
}

/**
 * @param {number | undefined} leaseMs
 * @param {unknown} options
 */
export function readExtension(leaseMs, options) {
  return { signal: readSignal(checkNames(options, ["signal"])), leaseMs: readMs({ leaseMs }, "leaseMs", 0) };
}

/**
 * Returns the delay of a release. It ignores all else, because `release` may be a callback that gets any argument.
 *
 * @param {any} options
 * @returns {number | undefined}
 */
export function readDelay(options) {
  const afterMs = options?.afterMs;
  if (afterMs === undefined) return undefined;
  return typeof afterMs === "number" && afterMs < 0 ? 0 : readMs({ afterMs }, "afterMs", 0);
}

/**
 * One acquire as its caller wants it.
 *
 * @typedef {object} Order
 * @property {string} key
 * @property {number} leaseMs 0 = the server's default
 * @property {number} waitMs 0 = take it now or not at all; Infinity = no bound
 * @property {boolean} shared
 * @property {number} slots
 * @property {number} weight
 * @property {boolean} resize
 * @property {string} resource the pattern; empty = the key is no pool
 * @property {string} value empty = none
 * @property {string} owner empty = the client's
 * @property {boolean} autoExtend
 * @property {boolean} block the call runs work under the lock, and reports its loss
 * @property {boolean} gathering it is extended while acquireAll waits for other keys
 * @property {number} maxHoldMs Infinity = no bound
 * @property {number} holdAtLeastMs 0 = none
 * @property {boolean} bound
 * @property {Uint8Array | undefined} ticket
 * @property {AbortSignal | undefined} signal
 * @property {((lock: import("./lock.js").Lock, waiters: number) => unknown) | undefined} onContended
 * @property {((error: import("./errors.js").HoldfastError) => void) | undefined} onLost
 */

/**
 * @param {string} key
 * @param {unknown} given
 * @param {{ block?: boolean, trying?: boolean }} how block: extended even if it names a lease;
 * trying: for tryWithLock
 * @returns {Order}
 */
export function readAcquireOptions(key, given, { block = false, trying = false } = {}) {
  readKey(key);
  const options = checkNames(given, trying ? TRY_OPTIONS : ACQUIRE_OPTIONS);
  const shared = readTyped(options, "shared", "boolean", false);
  const slots = readNumber(options, "slots", 1, 65535, 1);
  const weight = readNumber(options, "weight", 1, MAX_WEIGHT, 1);
  const resize = readTyped(options, "resize", "boolean", false);
  const leaseMs = readMs(options, "leaseMs", 0);
  const autoExtend = readTyped(options, "autoExtend", "boolean", block || leaseMs === 0);
  const ticket = readTicket(options);
  if (ticket && !block && leaseMs === 0 && options.autoExtend === undefined) {
    throw invalid("ticket", "pass leaseMs or autoExtend too, because its grant can be handed on; or use withLock");
  }
  if (trying && !autoExtend) throw invalid("autoExtend", "false; tryWithLock always extends");
  if (!Number.isInteger(slots)) throw invalid("slots", `${slots}; must be a whole number`);
  if (shared && slots > 1) throw invalid("slots", `${slots} together with shared: a semaphore has no shared mode`);
  if (!Number.isInteger(weight)) throw invalid("weight", `${weight}; must be a whole number`);
  if (shared && weight > 1) throw invalid("weight", `${weight} together with shared: only a semaphore has slots`);
  if (weight > slots) throw invalid("weight", `${weight} is more than slots, which is ${slots}`);
  if (shared && resize) throw invalid("resize", "not together with shared; only a semaphore has a size");
  if (options.maxHoldMs !== undefined && !autoExtend) {
    throw invalid("maxHoldMs", "needs autoExtend; without it the lease ends the lock");
  }
  const maxHoldMs = readNumber(options, "maxHoldMs", 1, Infinity, Infinity);
  const holdAtLeastMs = readMs(options, "holdAtLeastMs", 0);
  if (holdAtLeastMs > Math.ceil(maxHoldMs)) throw invalid("holdAtLeastMs", `${holdAtLeastMs} is more than maxHoldMs, which is ${maxHoldMs}`);
  if (holdAtLeastMs > 0 && options.bound) throw invalid("holdAtLeastMs", "not together with bound; a bound lock ends with its connection");
  const resource = options.resource === undefined ? "" : readResource(options.resource, true);
  if (resource && (slots > 1 || shared || resize || options.onContended)) {
    throw invalid("resource", "not together with slots, weight, resize, shared or onContended");
  }
  if (holdAtLeastMs > 0 && resource.endsWith("*")) {
    throw invalid("holdAtLeastMs", "not together with a wildcard; another host would repeat the job on another resource");
  }
  return {
    key, shared, slots, weight, resize, resource, autoExtend, maxHoldMs, holdAtLeastMs, leaseMs, ticket, block,
    gathering: false,
    value: readValue(options),
    owner: readOwner(options),
    waitMs: options.waitMs === Infinity ? Infinity : readMs(options, "waitMs", trying ? 0 : Infinity),
    bound: readTyped(options, "bound", "boolean", false),
    signal: readSignal(options),
    onContended: readTyped(options, "onContended", "function", undefined),
    onLost: readTyped(options, "onLost", "function", undefined),
  };
}

/**
 * @param {unknown} options
 * @param {string[]} known
 */
export const readOptions = (options, known) => checkNames(options, known);
