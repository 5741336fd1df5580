// Which certificates the client accepts. The cases are the same on every runtime.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { once } from "node:events";
import { join } from "node:path";
import { createServer } from "node:tls";
import { Project } from "./project.js";

const NAMES = { right: "DNS:localhost,IP:127.0.0.1", other: "DNS:other.example", local: "DNS:localhost" };

/** The server's certificate, the host that is dialled, options for `tls`, and whether the client may send its hello. */
const CASES = [
  ["right", "127.0.0.1", "{}", true],
  ["right", "localhost", "{}", true],
  ["other", "127.0.0.1", "{}", false],
  ["other", "localhost", "{}", false],
  ["local", "127.0.0.1", "{}", false],
  ["other", "127.0.0.1", "{ servername: undefined, checkServerIdentity: undefined }", false],
  ["other", "127.0.0.1", "{ servername: 'other.example' }", true],
  ["right", "127.0.0.1", "{ servername: 'other.example' }", false],
  ["other", "127.0.0.1", "{ rejectUnauthorized: false }", true],
  ["other", "127.0.0.1", "{ checkServerIdentity: acceptOnce('127.0.0.1') }", true],
  ["other", "localhost", "{ checkServerIdentity: acceptOnce('localhost') }", true],
  ["right", "127.0.0.1", "{ checkServerIdentity: () => new Error('pinned') }", false],
  ["right", "127.0.0.1", "{ ca: read('other.crt') }", false],
  ["right", "127.0.0.1", "{ ca: read('other.crt'), rejectUnauthorized: null }", false],
  ["right", "127.0.0.1", "{ ca: read('other.crt'), checkServerIdentity: () => {} }", false],
];

/** Each server hangs up when it receives anything, so every dial fails. */
const program = (prelude, ports) => `
  import { readFileSync } from "node:fs";
  import { Client } from "holdfast";
  ${prelude}
  const read = (name) => readFileSync(name, "utf8");
  const acceptOnce = (host, seen = new Set()) => (name, certificate) => {
    if (name !== host || certificate.subject.CN !== "other" || seen.has(certificate)) return new Error("a wrong call");
    seen.add(certificate);
  };
  async function dial(address, tls) {
    const client = new Client(address, { tls });
    while (client.status().connections.slice(0, 2).some(({ error }) => !error)) await new Promise((resolve) => setTimeout(resolve, 5));
    await client.close();
  }
  await Promise.all([${CASES.map(([, host, options], i) => `dial("${host}:${ports[i]}", { ca: read("ca.crt"), ...${options} })`)}]);`;

/** Checks all cases with the runtime that `command` starts. `prelude` is code that runs first. */
export async function checkCertificates(t, command, prelude = "") {
  const project = new Project(t);
  await createCertificate(project, "ca");
  await Promise.all(Object.entries(NAMES).map(([name, names]) => createCertificate(project, name,
    "-CA", "ca.crt", "-CAkey", "ca.key", "-addext", `subjectAltName=${names}`, "-addext", "basicConstraints=CA:FALSE")));
  const heard = CASES.map(() => false);
  const ports = await Promise.all(CASES.map(async ([name], i) => {
    const [cert, key] = ["crt", "key"].map((kind) => readFileSync(join(project.path, `${name}.${kind}`)));
    const server = createServer({ cert, key }, (socket) => socket.on("error", () => {}).on("data", () => {
      heard[i] = true;
      socket.destroy();
    }));
    t.after(() => server.close());
    await once(server.listen(0, "127.0.0.1"), "listening");
    return server.address().port;
  }));
  project.write({ "main.mjs": program(prelude, ports) });
  await project.run([...command, "main.mjs"]);
  assert.deepEqual(CASES.filter(([, , , accepted], i) => heard[i] !== accepted), []);
}

function createCertificate(project, name, ...flags) {
  return project.run([
    "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-subj", `/CN=${name}`,
    "-keyout", `${name}.key`, "-out", `${name}.crt`, ...flags,
  ]);
}
