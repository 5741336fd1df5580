// The client's settings from environment variables, read as the CLI reads them.

import { createPrivateKey, X509Certificate } from "node:crypto";
import { readFileSync, statSync } from "node:fs";
import net from "node:net";
import { resolve as resolvePath } from "node:path";
import tls from "node:tls";
import {
  DEFAULT_PORT, invalid, MAX_ADDRESSES, MAX_AUTH_BYTES, parseAddress, refuseLogin, RELOAD_TOKEN, TLS_UNSET_IN_ENV,
} from "./options.js";
import { RELOAD_KEY_PAIR } from "./tls.js";

/** @typedef {Record<string, string | undefined>} Env */

const LOOPBACK = "127.0.0.1";
const MAX_RELOADED_BYTES = 2 ** 20; // a larger file is not read again
// Variables that users may set to select a server, but that no client reads.
const GUESSES = "ADDRESS ADDRESSES ENDPOINT ENDPOINTS HOST HOSTS NODES PORT SERVER SERVERS URI URL URLS NATIVE_ADDR NATIVE_ADDRS HTTP_ADDR";
const DEFAULT_LISTENER = /^(|0\.0\.0\.0|\[::\]|127\.0\.0\.1|localhost):762[01]$/; // as in the server's container

/** Removes surrounding white space, byte order marks and zero-width spaces. */
const trim = (text = "") => text.replace(/^[\s\u0085\u200b]+|[\s\u0085\u200b]+$/g, "");

/**
 * Fills in what `given` leaves out. A variable that an option overrides is not read.
 *
 * @param {Env} env
 * @param {Record<string, any>} given
 * @returns {Record<string, any>}
 */
export function withEnv(env, given) {
  const { addresses = readAddresses(env) } = given;
  const auth = given.authToken === undefined ? readAuthOptions(env) : {};
  const option = readTls(env, given.tls);
  return { ...given, addresses, ...auth, ...(option === undefined ? { [TLS_UNSET_IN_ENV]: true } : { tls: option }) };
}

/**
 * @param {Env} env
 * @returns {string[]}
 */
function readAddresses(env) {
  const list = trim(env.HOLDFAST_ADDRS);
  if (!list) {
    // The CLI would use these, and its locks would be on another server than the default one.
    const other = ["HOLDFAST_HTTP_ADDRS", "HOLDFAST_ADDR"].find((name) => trim(env[name]));
    if (other) throw invalid("HOLDFAST_ADDRS", `not set, and this client does not read ${other}`);
    refuseFallback(env);
    return [`${LOOPBACK}:${DEFAULT_PORT}`];
  }
  refuseLogin("HOLDFAST_ADDRS", list);
  const names = new Set(list.split(/[,\s\u0085\u200b]/).filter(Boolean).map(readAddress));
  if (names.size < 1 || names.size > MAX_ADDRESSES) throw invalid("HOLDFAST_ADDRS", `${names.size} addresses; must be 1 to ${MAX_ADDRESSES}`);
  return [...names];
}

/**
 * Throws if a variable suggests that another server than the default one was meant.
 *
 * @param {Env} env
 */
function refuseFallback(env) {
  const advice = `list the nodes in HOLDFAST_ADDRS, or unset it to use this machine (${LOOPBACK}:${DEFAULT_PORT})`;
  for (const name of ["HOLDFAST_ADDRS", "HOLDFAST_HTTP_ADDRS", "HOLDFAST_ADDR"]) {
    if (env[name] !== undefined) throw invalid(name, `set but empty; ${advice}`);
  }
  for (const guess of GUESSES.split(" ")) {
    let value = "";
    try {
      value = trim(env[`HOLDFAST_${guess}`]);
    } catch {
      // Deno throws for a variable that --allow-env does not list.
    }
    if (value && !DEFAULT_LISTENER.test(value)) throw invalid(`HOLDFAST_${guess}`, `set, but no client reads it; ${advice}`);
  }
}

/**
 * @param {string} entry HOST:PORT, HOST or PORT
 * @returns {string} host:port
 */
function readAddress(entry) {
  /** @param {string} problem */
  const bad = (problem) => invalid("HOLDFAST_ADDRS", `${JSON.stringify(entry)} ${problem}`);
  let text = entry.replace(/^tcp:\/\//, "").replace(/^:?(\d+)$/, `${LOOPBACK}:$1`);
  if (net.isIP(text) === 6) {
    if (net.isIP(text.replace(/:\d+$/, "")) && /:\d+$/.test(text)) throw bad("is ambiguous: write [IPv6]:PORT");
    text = `[${text}]`;
  }
  const address = parseAddress(text, DEFAULT_PORT);
  if (!address || !(net.isIP(address.host) || /^[\w.-]+$/.test(address.host))) throw bad("is not HOST:PORT, HOST or PORT");
  return address.name;
}

/**
 * @param {Env} env
 * @returns {{ authToken: string, [RELOAD_TOKEN]?: () => string }} the token is empty if there is none
 */
function readAuthOptions(env) {
  const literal = trim(env.HOLDFAST_AUTH_TOKEN);
  const file = trim(env.HOLDFAST_AUTH_TOKEN_FILE);
  if (literal && file) throw invalid("HOLDFAST_AUTH_TOKEN and HOLDFAST_AUTH_TOKEN_FILE", "both are set; unset one");
  if (!file) return { authToken: checkToken("HOLDFAST_AUTH_TOKEN", literal) };
  let last = readTokenFile(file);
  const path = resolvePath(file); // the program may change its directory
  const reload = () => {
    try {
      if (isReloadable(path)) last = readTokenFile(path);
    } catch {
      // The file may be missing or invalid while it is replaced.
    }
    return last;
  };
  return { authToken: last, [RELOAD_TOKEN]: reload };
}

/** @param {string} path */
function isReloadable(path) {
  const stats = statSync(path);
  return stats.isFile() && stats.size <= MAX_RELOADED_BYTES; // a pipe would block
}

/** @param {string} file */
function readTokenFile(file) {
  const name = "HOLDFAST_AUTH_TOKEN_FILE";
  const token = trim(readText(name, file));
  if (!token) throw invalid(name, "the file is empty");
  if (/[\0\ufffd]/.test(token)) throw invalid(name, "the file holds no usable auth token: save the file as UTF-8");
  return checkToken(name, token);
}

/**
 * @param {string} name of the variable
 * @param {string} token
 */
function checkToken(name, token) {
  if (Buffer.byteLength(token) > MAX_AUTH_BYTES) throw invalid(name, `the token is longer than ${MAX_AUTH_BYTES} bytes`);
  return token;
}

/**
 * Any of the variables turns TLS on, whatever HOLDFAST_TLS says. As with the CLI's flags, those that the option leaves out
 * still apply.
 *
 * @param {Env} env
 * @param {any} given the option
 * @returns {unknown} the option; undefined if TLS is neither on nor off
 */
function readTls(env, given) {
  if (given !== undefined && given !== true && !(given && typeof given === "object")) return given; // false, or invalid
  const { HOLDFAST_TLS_CA: caFile, HOLDFAST_TLS_SERVER_NAME: name } = env;
  const options = given && given !== true ? { ...given } : {};
  if (caFile) options.ca ??= readCa(caFile);
  if (!options.cert && !options.key && !options.pfx) Object.assign(options, readKeyPair(env));
  if (name && options.servername === undefined) {
    // SNI cannot carry an IP address.
    if (!net.isIP(name)) options.servername = name;
    else options.checkServerIdentity ??= (/** @type {string} */ _, /** @type {object} */ cert) => tls.checkServerIdentity(name, cert);
  }
  const on = given || readSwitch(env.HOLDFAST_TLS);
  return on || Object.keys(options).length > 0 ? options : on;
}

/** @param {string | undefined} value of HOLDFAST_TLS */
function readSwitch(value) {
  if (/^(true|yes|on|1|t|y)$/i.test(trim(value))) return true;
  if (!value) return undefined;
  if (/^(false|no|off|0|f|n)$/i.test(trim(value))) return false;
  throw invalid("HOLDFAST_TLS", `${JSON.stringify(value)}; must be true or false`);
}

/** @param {string} file */
function readCa(file) {
  const pem = readText("HOLDFAST_TLS_CA", file);
  if (!pem.includes("-----BEGIN CERTIFICATE-----")) throw invalid("HOLDFAST_TLS_CA", "the file holds no PEM certificate in UTF-8");
  return pem;
}

/**
 * @param {Env} env
 * @returns {{ cert?: string, key?: string, [RELOAD_KEY_PAIR]?: () => object }}
 */
function readKeyPair({ HOLDFAST_TLS_CERT: certFile, HOLDFAST_TLS_KEY: keyFile }) {
  const both = "HOLDFAST_TLS_CERT and HOLDFAST_TLS_KEY";
  if (!certFile && !keyFile) return {};
  if (!certFile || !keyFile) throw invalid(both, "set both or neither");
  const pair = readPairFiles(certFile, keyFile);
  try {
    tls.createSecureContext(pair);
  } catch (error) {
    throw invalid(both, `not a certificate and its key: ${/** @type {Error} */ (error).message}`);
  }
  return { ...pair, [RELOAD_KEY_PAIR]: followRenewals(pair, resolvePath(certFile), resolvePath(keyFile)) };
}

/** @typedef {{ cert: string, key: string }} KeyPair */

/**
 * @param {string} certFile
 * @param {string} keyFile
 * @returns {KeyPair}
 */
function readPairFiles(certFile, keyFile) {
  return { cert: readText("HOLDFAST_TLS_CERT", certFile), key: readText("HOLDFAST_TLS_KEY", keyFile) };
}

/**
 * @param {KeyPair} first
 * @param {string} certPath absolute, because the program may change its directory
 * @param {string} keyPath
 * @returns {() => object} reads the files again, and returns the TLS options of the last usable pair
 */
function followRenewals(first, certPath, keyPath) {
  let last = first;
  return () => {
    try {
      const pair = isReloadable(certPath) && isReloadable(keyPath) ? readPairFiles(certPath, keyPath) : last;
      if ((pair.cert !== last.cert || pair.key !== last.key) && isUsable(pair)) last = pair;
    } catch {
      // The files may be missing or invalid while they are replaced.
    }
    return last === first ? first : { ...last, session: undefined }; // a resumed session would keep the old certificate
  };
}

/**
 * Returns false or throws if the files are truncated or mismatched. Depending on the runtime, createSecureContext accepts both.
 *
 * @param {KeyPair} pair
 */
function isUsable({ cert, key }) {
  const lastLine = cert.slice(cert.lastIndexOf("\n") + 1);
  const isPartialBoundary = lastLine.startsWith("-") && !/^-----.+-----/.test(lastLine);
  if (isPartialBoundary || cert.lastIndexOf("-----BEGIN") > cert.lastIndexOf("-----END")) return false;
  tls.createSecureContext({ cert, key });
  // One file may hold both, and Deno reads only its first block.
  const leaf = new X509Certificate(cert.slice(cert.indexOf("-----BEGIN CERTIFICATE-----")));
  return leaf.checkPrivateKey(createPrivateKey(/-----BEGIN [A-Z ]*PRIVATE KEY-----[^]+?PRIVATE KEY-----/.exec(key)?.[0] ?? key));
}

/**
 * Reads UTF-8 with an optional byte order mark. An error omits the file's name: the
 * variable may hold the secret itself by mistake.
 *
 * @param {string} variable
 * @param {string} file
 */
function readText(variable, file) {
  try {
    return readFileSync(file).toString("utf8").replace(/^\ufeff/, "").replace(/\r\n?/g, "\n");
  } catch (error) {
    throw invalid(variable, `the file cannot be read (${/** @type {any} */ (error).code})`);
  }
}
