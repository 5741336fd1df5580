// Decides which connections use TLS, so that an auth token leaves this machine in clear text only on request.

import net from "node:net";
import { URL } from "node:url";

/**
 * @param {Pick<import("./options.js").Settings, "tls" | "tokenTlsAdvice">} settings
 * @param {string} host as configured, or as a node has reported it
 * @returns {Record<string, any> | null} the TLS options of a connection; null for plain text
 */
export function tlsFor({ tls, tokenTlsAdvice }, host) {
  return tokenTlsAdvice && !isLoopback(host) ? {} : tls;
}

/**
 * Judges the host as it is written. What a name resolves to is up to the network.
 *
 * @param {string} host
 * @returns {boolean}
 */
function isLoopback(host) {
  const family = host.includes("%") ? 0 : net.isIP(host); // a URL cannot have a zone
  if (family === 4) return host.startsWith("127.");
  if (family === 6) return /^\[::(1|ffff:7f[\da-f]{2}:[\da-f]+)\]$/.test(new URL(`http://[${host}]`).hostname);
  return host.toLowerCase() === "localhost";
}
