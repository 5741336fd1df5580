import net from "node:net";
import { afterRunning, now } from "./clock.js";
import { Connection } from "./connection.js";
import { serverError, tooOldError } from "./errors.js";
import { identityOf } from "./identity.js";
import { withTimeout } from "./lookup.js";
import { watchHandshake } from "./slowlinks.js";
import { connectTls } from "./tls.js";
import { tlsFor } from "./tokentls.js";
import { ANSWERS_CHALLENGES, BASELINE, encodeRequest, DETAILS, EPOCHS, HELLO_ID, LIST_NODES, ReplyReader, VERSION } from "./wire.js";

/** Bounds the TCP and TLS handshakes and the hello together. It starts when the lookup has returned. */
const CONNECT_TIMEOUT_MS = 5000;

/** Node does not exit while a TCP handshake is pending, even on an unreferenced socket. An idle client gives one this long. */
const IDLE_DIAL_MS = 1500;

const READ_BYTES = 16 * 1024;

/** The code of the error where HTTP is spoken. */
const HTTP_PORT = "HTTP_PORT";

/** The code of the error where TLS is used only because of the auth token, and the node has none. */
const PLAIN_PORT = "PLAIN_PORT";

/**
 * Whether a dial has failed because the address speaks another protocol, which no retry changes.
 *
 * @param {any} error
 * @returns {boolean}
 */
export const isPortError = (error) => [HTTP_PORT, PLAIN_PORT].includes(error?.code);

const SOFTWARE = "holdfast-js/0.5.0"; // tools/release/version.sh writes the version

/**
 * @typedef {object} Hooks
 * @property {(abort: (reason: Error) => void) => void} onSocket is given what ends the attempt
 * @property {import("./lookup.js").Lookup} lookup unless the TLS options have one
 * @property {() => void} onResolved the lookup has returned
 * @property {() => boolean} isIdle
 * @property {Set<string>} slowLinks see slowlinks.js
 * @property {(found: import("./identity.js").Identity) => void} admit throws if the node that sent the welcome is refused
 */

/**
 * Opens a socket and says hello.
 *
 * @param {import("./options.js").Address} address
 * @param {import("./options.js").Settings} settings
 * @param {Hooks} hooks
 * @returns {Promise<Connection>}
 */
export function dial(address, settings, { onSocket, lookup, onResolved, isIdle, admit, slowLinks }) {
  return new Promise((resolve, reject) => {
    const tls = tlsFor(settings, address.host);
    const reader = new ReplyReader();
    let sent = 0;
    let authToken = "";
    let hasLookup = false;
    let stopConnectTimer = () => {};
    let stopIdleTimer = () => {};
    const stopWaiting = () => {
      stopConnectTimer();
      stopIdleTimer();
    };
    /** @param {unknown} error */
    const fail = (error) => {
      stopWaiting();
      socket.destroy();
      reject(error);
    };
    const giveUpIfIdle = () => {
      if (!socket.connecting) return;
      if (isIdle()) fail(new Error(`no connection within ${IDLE_DIAL_MS} ms`));
      else stopIdleTimer = afterRunning(IDLE_DIAL_MS / 10, giveUpIfIdle);
    };
    const startWaiting = () => {
      stopConnectTimer = afterRunning(CONNECT_TIMEOUT_MS, () => {
        fail(new Error(`${sent === 0 ? "no connection" : "no welcome"} within ${CONNECT_TIMEOUT_MS} ms`));
      });
      stopIdleTimer = afterRunning(IDLE_DIAL_MS, giveUpIfIdle);
    };
    const { socket, verify } = open(address, tls, (host, options, done) => {
      hasLookup = true;
      stopWaiting(); // a runtime may begin the lookup after `open` has returned
      withTimeout(tls?.lookup ?? lookup)(host, options, (...answer) => {
        startWaiting();
        onResolved();
        done(...answer);
      });
    });
    if (!hasLookup) startWaiting();
    onSocket(fail);

    socket.unref(); // what keeps the process alive is a call under way: see core.js
    socket.once("connect", () => socket.unref()); // for each further address of a name Node makes a new, referenced handle
    if (tls) socket.once("connect", () => watchHandshake(socket, address.name, slowLinks));
    socket.once("end", () => socket.destroy()); // after a reset, Bun may never emit "close"
    socket.setNoDelay(true);
    socket.setKeepAlive(true, settings.pingIntervalMs);
    socket.once(tls ? "secureConnect" : "connect", () => {
      const error = verify?.();
      if (error) return fail(explained(error, settings.tokenTlsAdvice));
      authToken = settings.authToken();
      sent = now();
      socket.write(encodeRequest({
        op: "H", version: VERSION, auth: authToken, owner: settings.owner, software: SOFTWARE,
        options: LIST_NODES | ANSWERS_CHALLENGES | EPOCHS | DETAILS,
      }, HELLO_ID));
    });
    const onClose = () => fail(new Error("the node closed the connection before its welcome"));
    /** @param {Buffer} chunk */
    const onData = (chunk) => {
      try {
        const welcome = reader.next();
        if (!welcome) return;
        checkWelcome(welcome);
        const identity = identityOf(welcome);
        admit(identity);
        stopWaiting();
        slowLinks.delete(address.name);
        socket.off("data", onData).off("close", onClose); // a late error is followed by a close, which counts then
        resolve(new Connection({ socket, reader, welcome, identity, sent, authToken, address: address.name }, settings));
      } catch (error) {
        fail(httpError(chunk.toString()) ?? error);
      }
    };
    socket.on("data", (chunk) => reader.push(chunk)); // it stays, so that nothing is missed before the connection starts
    socket.on("data", onData).on("close", onClose).on("error", (error) => fail(explained(error, settings.tokenTlsAdvice)));
  });
}

/**
 * @param {import("./options.js").Address} address
 * @param {Record<string, any> | null} tls
 * @param {import("./lookup.js").Lookup} lookup
 * @returns {{ socket: import("node:net").Socket, verify?: () => unknown }}
 */
function open({ host, port, ip }, tls, lookup) {
  const onread = reuseReadBuffer((chunk) => opened.socket.emit("data", chunk));
  // Try every address of a name, whatever the process's default: "localhost" may be ::1 first, and the node on 127.0.0.1.
  const options = { host: ip ?? host, port, lookup, autoSelectFamily: true, autoSelectFamilyAttemptTimeout: 1000, onread };
  const opened = tls ? connectTls(host, tls, options) : { socket: net.connect(options) };
  return opened;
}

/**
 * The socket option that spares Node an allocation of 64 KiB and a pass through its stream for each read. Bun and Deno
 * only emulate Node's sockets, and keep their default.
 *
 * @param {(chunk: Buffer) => void} receive is given a copy, which it may keep
 * @returns {object | undefined}
 */
function reuseReadBuffer(receive) {
  if (process.versions.bun || process.versions.deno) return undefined;
  const buffer = Buffer.alloc(READ_BYTES);
  return {
    buffer,
    /** @param {number} length */
    callback(length) {
      receive(Buffer.from(buffer.subarray(0, length)));
    },
  };
}

/**
 * What is wrong where an HTTP server has answered. Some send no header to whom they do not understand.
 *
 * @param {string} answer
 */
function httpError(answer) {
  if (!/^(HTTP|<)/.test(answer)) return undefined;
  const [, native] = /native protocol is served at (\S+)\.\n/.exec(answer) ?? [];
  const port = native ? `the native one is ${native}` : "give the native one, by default 7620";
  return Object.assign(new Error(`this is an HTTP port; ${port}`), { code: HTTP_PORT });
}

/**
 * @param {any} error
 * @param {string} advice
 */
function explained(error, advice) {
  // Bun takes plain text for a completed handshake without a certificate.
  const hasNoCertificate = error.code === "ERR_TLS_CERT_ALTNAME_INVALID" && error.cert && Object.keys(error.cert).length === 0;
  if (error.code !== "ERR_SSL_WRONG_VERSION_NUMBER" && !hasNoCertificate) return error;
  const plain = new Error(`this port does not speak TLS${advice && ` (${advice})`}`, { cause: error }); // OpenSSL names the line of its source
  return advice ? Object.assign(plain, { code: PLAIN_PORT }) : plain;
}

/** @param {import("./wire.js").Reply} reply */
function checkWelcome(reply) {
  if (reply.status === "X") throw serverError(reply);
  if (reply.op !== "H") throw new Error(`answered ${reply.op}${reply.status} before its welcome`);
  if (reply.version !== VERSION) {
    throw new Error(`the node speaks protocol version ${reply.version}, this client ${VERSION}`);
  }
  if (((reply.features ?? 0) & BASELINE) !== BASELINE) throw tooOldError(reply.node);
}
