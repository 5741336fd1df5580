import net from "node:net";
import tls from "node:tls";

/** The key of an internal TLS option: a function that returns the options which replace others once the certificate is renewed. */
export const RELOAD_KEY_PAIR = Symbol("reload the client certificate");

/**
 * Like tls.connect, but checks the certificate's name if the runtime has not: Bun 1.3.11 does so only with a `servername`,
 * which an IP address cannot be. The check runs once, and under the same options as in Node.
 *
 * @param {string} host as configured
 * @param {Record<string | symbol, any>} given the user's options
 * @param {{ host: string }} target where to connect
 * @returns {{ socket: import("node:net").Socket, verify: () => unknown }} after the handshake, `verify` returns the error, if any
 */
export function connectTls(host, given, target) {
  /** @type {Record<string, any>} */
  const options = { ...(net.isIP(host) ? {} : { servername: host }), ...given, ...given[RELOAD_KEY_PAIR]?.(), ...target };
  const { rejectUnauthorized, servername, session } = options;
  // Asked only after an error, because Deno may forbid reading the environment.
  const isEnforced = () =>
    "rejectUnauthorized" in options ? rejectUnauthorized !== false : process.env.NODE_TLS_REJECT_UNAUTHORIZED !== "0";
  /** @type {{ error: unknown } | undefined} */
  let result;
  /** @param {object} certificate */
  const check = (certificate) => {
    try {
      result ??= { error: (options.checkServerIdentity ?? tls.checkServerIdentity)(servername || host, certificate) };
    } catch (error) {
      result = { error: error || new Error("checkServerIdentity failed") };
    }
    return result.error;
  };
  const socket = tls.connect({ ...options, checkServerIdentity: (_, certificate) => check(certificate) });
  const verify = () => {
    if (session && socket.isSessionReused()) return undefined;
    // Bun skips the check of the chain for any falsy rejectUnauthorized.
    if (!socket.authorized) return isEnforced() ? new Error(String(socket.authorizationError)) : undefined;
    const error = result ? result.error : check(socket.getPeerCertificate(true));
    return error && isEnforced() ? error : undefined;
  };
  return { socket, verify };
}
