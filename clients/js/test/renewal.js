// Which client certificate a connection presents while its files are replaced. The cases are the same on every runtime.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { connect, createServer } from "node:tls";
import { Project } from "./project.js";

/** @typedef {{ cert: string | null, key: string | null }} Pair null means that the file is missing */

const EC = ["ec", "-pkeyopt", "ec_paramgen_curve:prime256v1"];

/** It changes its directory, and ends when the server responds with HTTP. */
const PROGRAM = `
  import { readFileSync } from "node:fs";
  import { Client } from "holdfast";
  const session = process.env.SESSION ? readFileSync("session") : undefined;
  const client = Client.fromEnv({ addresses: process.env.ADDRESS, reconnectMs: 10, tls: { session } });
  process.chdir("node_modules");
  while (!client.status().connections.some(({ error }) => error?.code === "HTTP_PORT")) await new Promise((resolve) => setTimeout(resolve, 5));
  await client.close();`;

/**
 * @param {Project} project
 * @param {string} name
 * @param {string[]} kind of the key
 * @returns {Promise<{ cert: string, key: string }>}
 */
async function issue(project, name, kind) {
  const issuer = name === "ca" ? [] : ["-CA", "ca.crt", "-CAkey", "ca.key", "-addext", "basicConstraints=CA:FALSE"];
  await project.run([
    "openssl", "req", "-x509", "-newkey", ...kind, "-nodes", "-subj", `/CN=${name}`, "-addext", "subjectAltName=IP:127.0.0.1",
    "-keyout", `${name}.key`, "-out", `${name}.crt`, ...issuer,
  ]);
  const [cert, key] = ["crt", "key"].map((extension) => readFileSync(join(project.path, `${name}.${extension}`), "utf8"));
  return { cert, key };
}

/**
 * Checks all cases with the runtime that `command` starts.
 *
 * @param {import("node:test").TestContext} t
 * @param {string[]} command
 * @param {{ resume?: boolean }} how resume: the program passes a TLS session of its first certificate
 */
export async function checkRenewal(t, command, { resume = false } = {}) {
  const project = new Project(t, { "main.mjs": PROGRAM });
  const ca = await issue(project, "ca", EC);
  const [node, first, second, third] = await Promise.all(["node", "first", "second", "third"].map((name) => issue(project, name, EC)));
  const rsa = await issue(project, "rsa", ["rsa:2048"]);
  /** @type {[string, Pair, string][]} */
  const steps = [
    ["unchanged", first, "first"],
    ["renewed", second, "second"],
    ["only the certificate replaced", { ...second, cert: third.cert }, "second"],
    ["a key of another kind", { ...third, key: rsa.key }, "second"],
    ["no key", { ...third, key: null }, "second"],
    ["empty", { cert: "", key: "" }, "second"],
    ["half a key", { ...third, key: third.key.slice(0, 100) }, "second"],
    ["the issuer's first bytes", { ...third, cert: third.cert + ca.cert.slice(0, 3) }, "second"],
    ["half the issuer", { ...third, cert: third.cert + ca.cert.slice(0, 100) }, "second"],
    ["no final newline", { ...third, cert: third.cert + ca.cert.trim() }, "third"],
    ["both in each file", { cert: rsa.key + rsa.cert, key: rsa.cert + rsa.key }, "rsa"],
  ];
  /** @param {Pair} pair */
  const install = ({ cert, key }) => {
    project.write({ "client.crt": cert ?? "", "client.key": key ?? "" });
    if (key === null) rmSync(join(project.path, "client.key"));
  };

  const server = createServer({ ...node, ca: ca.cert, requestCert: true, rejectUnauthorized: false });
  t.after(() => server.close());
  server.on("secureConnection", (socket) => socket.on("error", () => {}).resume());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = /** @type {import("node:net").AddressInfo} */ (server.address());
  if (resume) {
    const socket = connect({ host: "127.0.0.1", port, ca: ca.cert, ...first });
    const [session] = await once(socket, "session");
    project.write({ session });
    socket.destroy();
  }

  // The files change only while both of the client's connections wait for their welcome.
  /** @type {[string, string][]} */
  const seen = [];
  /** @type {import("node:tls").TLSSocket[]} */
  const waiting = [];
  server.on("secureConnection", (socket) => {
    if (seen.length === steps.length) return void socket.end("HTTP/1.1 400 Bad Request\r\n\r\n");
    if (waiting.push(socket) < 2) return;
    const names = new Set(waiting.map((other) => other.getPeerCertificate().subject?.CN));
    seen.push([steps[seen.length][0], [...names].join()]);
    if (seen.length < steps.length) install(steps[seen.length][1]);
    for (const other of waiting.splice(0)) other.destroy();
  });
  install(first);
  await project.run([...command, "main.mjs"], {
    ADDRESS: `127.0.0.1:${port}`, SESSION: resume ? "yes" : "",
    HOLDFAST_TLS_CA: "ca.crt", HOLDFAST_TLS_CERT: "client.crt", HOLDFAST_TLS_KEY: "client.key",
  });
  assert.deepEqual(seen, steps.map(([name, , presented]) => [name, presented]));
}
