// An auth token turns TLS on, except for loopback addresses.

import assert from "node:assert/strict";
import { execFile, execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { withEnv } from "../src/env.js";
import { readClientOptions } from "../src/options.js";
import { tlsFor } from "../src/tokentls.js";
import { Node } from "./nodes.js";

const TOKEN = "open-sesame-open";
const NAME = "locks.test";
const TRY = 'tryWithLock(client, "jobs", () => {})';

/**
 * Runs a program that takes a lock and never releases it. Every name leads to this machine.
 *
 * @param {string} args of the constructor
 * @param {Record<string, string>} [env]
 * @param {string} [call] another use of `client`
 * @returns {Promise<string>} "held", the outcome of a try, or the error's message
 */
async function acquire(args, env = {}, call = 'client.acquire("jobs/" + process.pid)') {
  const program = `
    import dns from "node:dns";
    import { Client, tryWithLock } from ${JSON.stringify(new URL("../src/index.js", import.meta.url).href)};
    const { lookup } = dns;
    dns.lookup = (_, ...rest) => lookup("127.0.0.1", ...rest);
    const client = new Client(${args});
    console.log(await ${call}.then((result) => result?.outcome ?? "held", (error) => error.message));`;
  const { stdout } = await promisify(execFile)(process.execPath, ["--input-type=module", "-e", program], { env, timeout: 60_000 });
  return stdout.trim();
}

/**
 * @param {import("node:test").TestContext} t
 * @param {Record<string, string>} [settings]
 * @returns {Promise<string>} the node's address, with a name as its host
 */
async function start(t, settings = {}) {
  const node = new Node({ HOLDFAST_AUTH_TOKEN: TOKEN, ...settings });
  await node.start();
  t.after(() => node.stop("SIGKILL"));
  return node.address.replace("127.0.0.1", NAME);
}

test("only a literal loopback address is exempt", () => {
  const settings = readClientOptions("127.0.0.1", { authToken: TOKEN }); // nodes may report the other addresses
  for (const host of ["127.0.0.1", "127.9.8.7", "::1", "0:0:0:0:0:0:0:1", "::ffff:127.0.0.1", "localhost", "LocalHost"]) {
    assert.equal(tlsFor(settings, host), null, host);
  }
  for (const host of ["192.0.2.1", "0.0.0.0", "::", "::ffff:192.0.2.1", "::ffff:7f:1", "fe80::1%lo", "n1", "127.0.0.1.test", "127.1"]) {
    assert.ok(tlsFor(settings, host), host);
  }
});

test("the settings that turn TLS on and off", () => {
  const token = { HOLDFAST_AUTH_TOKEN: TOKEN };
  for (const [env, given, ...wanted] of [ // whether another address and a loopback address get TLS
    [{}, {}, false, false],
    [token, {}, true, false],
    [{ ...token, HOLDFAST_TLS: "" }, {}, true, false],
    [{ ...token, HOLDFAST_TLS: "false" }, {}, false, false],
    [token, { tls: false }, false, false],
    [{ ...token, HOLDFAST_TLS: "true" }, {}, true, true],
  ]) {
    const { addresses, ...options } = withEnv(env, given);
    const settings = readClientOptions(addresses, options);
    assert.deepEqual(["n1", "127.0.0.1"].map((host) => tlsFor(settings, host) !== null), wanted, JSON.stringify([env, given]));
  }
});

test("the error of a node without TLS names the way that applies, and a held lock lets the program end", async (t) => {
  const address = await start(t);
  const env = { HOLDFAST_ADDRS: address, HOLDFAST_AUTH_TOKEN: TOKEN };
  assert.match(await acquire(`"${address}", { authToken: "${TOKEN}", reconnectMs: 50 }`), /because of the auth token.*tls: false/);
  assert.match(await acquire("undefined, { reconnectMs: 50 }", env), /because of the auth token.*HOLDFAST_TLS=false/);
  assert.equal(await acquire(`"${address}", { authToken: "${TOKEN}", tls: false }`), "held");
  assert.equal(await acquire("", { ...env, HOLDFAST_TLS: "false" }), "held");
});

for (const call of [TRY, "client.ready()", 'client.lead("jobs", () => {})']) {
  test(`a node without TLS is a refusal for ${call}`, async (t) => {
    const env = { HOLDFAST_ADDRS: await start(t), HOLDFAST_AUTH_TOKEN: TOKEN };
    assert.match(await acquire("", env, call), /because of the auth token/);
  });
}

test("it is an outage with explicit TLS, or if another address is down", async (t) => {
  const address = await start(t);
  const stopped = await new Node().start();
  await stopped.stop("SIGKILL");
  for (const env of [{ HOLDFAST_ADDRS: address, HOLDFAST_TLS: "true" }, { HOLDFAST_ADDRS: `${address},${stopped.address}` }]) {
    assert.equal(await acquire("undefined, { reconnectMs: 50 }", { ...env, HOLDFAST_AUTH_TOKEN: TOKEN }, TRY), "unavailable");
  }
});

test("it trusts the CAs that Node trusts", async (t) => {
  const folder = mkdtempSync(join(tmpdir(), "holdfast-tls-"));
  t.after(() => rmSync(folder, { recursive: true }));
  const [cert, key] = [join(folder, "cert.pem"), join(folder, "key.pem")];
  execFileSync("openssl", [
    "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", key, "-out", cert,
    "-subj", "/CN=test", "-addext", `subjectAltName=DNS:${NAME}`,
  ], { stdio: "ignore" });
  const env = { HOLDFAST_ADDRS: await start(t, { HOLDFAST_TLS_CERT: cert, HOLDFAST_TLS_KEY: key }), HOLDFAST_AUTH_TOKEN: TOKEN };
  assert.match(await acquire("undefined, { reconnectMs: 50 }", env), /certificate/);
  assert.equal(await acquire("", { ...env, NODE_EXTRA_CA_CERTS: cert }), "held");
});
