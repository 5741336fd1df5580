// Client.fromEnv reads the variables as the CLI does.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { withEnv } from "../src/env.js";
import { Client } from "../src/index.js";
import { Node } from "./nodes.js";
import { simulate } from "./simulated.js";

const TOKEN = "open-sesame-open";
const folder = mkdtempSync(join(tmpdir(), "holdfast-env-"));
const [cert, key] = [join(folder, "cert.pem"), join(folder, "key.pem")];
const node = new Node({ HOLDFAST_TLS_CERT: cert, HOLDFAST_TLS_KEY: key, HOLDFAST_AUTH_TOKEN: TOKEN });

before(async () => {
  execFileSync("openssl", [
    "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", key, "-out", cert,
    "-subj", "/CN=test", "-addext", "subjectAltName=DNS:locks.test,IP:127.0.0.9",
  ], { stdio: "ignore" });
  await node.start();
});
after(async () => {
  await node.stop("SIGKILL");
  rmSync(folder, { recursive: true });
});

function file(name, content) {
  writeFileSync(join(folder, name), content);
  return join(folder, name);
}

async function inEnv(variables, work) {
  const { env } = process;
  process.env = variables;
  try {
    return await work();
  } finally {
    process.env = env;
  }
}

test("fromEnv connects with TLS and the token", async () => {
  for (const name of ["locks.test", "127.0.0.9"]) {
    const client = await inEnv({
      HOLDFAST_ADDRS: node.address, HOLDFAST_AUTH_TOKEN_FILE: file("token", `${TOKEN}\n`),
      HOLDFAST_TLS_CA: cert, HOLDFAST_TLS_SERVER_NAME: name,
    }, () => Client.fromEnv({ owner: "test" }));
    assert.equal(await client.withLock("k", (lock) => lock.held).finally(() => client.close()), true);
  }
});

test("new Client with addresses ignores the environment", () => inEnv({ HOLDFAST_ADDRS: node.address, HOLDFAST_TLS: "nonsense" }, () => {
  return simulate({}, (client) => assert.equal(client.status().connections[0].address, "127.0.0.1:7620"));
}));

test("addresses", () => {
  const read = (list) => withEnv({ HOLDFAST_ADDRS: list }, {}).addresses;
  assert.deepEqual(read(undefined), ["127.0.0.1:7620"]);
  assert.deepEqual(read("\ufeffn1, n2:1\n\ttcp://n3,,n1:7620 "), ["n1:7620", "n2:1", "n3:7620"]);
  assert.deepEqual(read("1 :2 ::1 [::2] [::1]:3"), ["127.0.0.1:1", "127.0.0.1:2", "[::1]:7620", "[::2]:7620", "[::1]:3"]);
});

test("token files", () => {
  for (const content of [TOKEN, `\ufeff ${TOKEN}\r\n`]) {
    assert.equal(withEnv({ HOLDFAST_AUTH_TOKEN_FILE: file("token", content) }, {}).authToken, TOKEN);
  }
  assert.equal(withEnv({ HOLDFAST_AUTH_TOKEN: ` ${TOKEN}\n` }, {}).authToken, TOKEN);
});

test("a token file that is not UTF-8 is refused", () => {
  const message = "HOLDFAST_AUTH_TOKEN_FILE: the file holds no usable auth token: save the file as UTF-8";
  for (const content of [Buffer.from(`\ufeff${TOKEN}`, "utf16le"), Buffer.from(TOKEN, "utf16le"), Buffer.from(`${TOKEN}é`, "latin1")]) {
    assert.throws(() => withEnv({ HOLDFAST_AUTH_TOKEN_FILE: file("token", content) }, {}), { message });
  }
});

test("TLS is on wherever the CLI would use it", () => {
  const on = (env) => withEnv(env, {}).tls instanceof Object;
  assert.ok(!on({}) && !on({ HOLDFAST_TLS: "off", HOLDFAST_TLS_CA: "" }) && on({ HOLDFAST_TLS: " Yes" }));
  for (const env of [{ HOLDFAST_TLS_CA: cert }, { HOLDFAST_TLS_SERVER_NAME: "n" }, { HOLDFAST_TLS_CERT: cert, HOLDFAST_TLS_KEY: key }]) {
    assert.ok(on({ ...env, HOLDFAST_TLS: "false" }));
  }
});

test("options override variables", () => {
  const broken = { HOLDFAST_ADDRS: "/", HOLDFAST_AUTH_TOKEN_FILE: folder, HOLDFAST_TLS_CA: folder };
  const options = { addresses: "n1", authToken: "", tls: false };
  assert.deepEqual(withEnv(broken, options), options);
  const env = { HOLDFAST_TLS_CA: cert, HOLDFAST_TLS_SERVER_NAME: "theirs" };
  assert.deepEqual(withEnv(env, { tls: { servername: "mine" } }).tls, { servername: "mine", ca: readFileSync(cert, "utf8") });
});

test("errors name the variable and never show the token", async () => {
  for (const env of [
    ...[",", "http://n1", "n1:0", "n1:70000", "a;b", "fd00::1:7620"].map((list) => ({ HOLDFAST_ADDRS: list })),
    { HOLDFAST_HTTP_ADDRS: node.http },
    { HOLDFAST_ADDR: node.address },
    { HOLDFAST_AUTH_TOKEN: TOKEN, HOLDFAST_AUTH_TOKEN_FILE: file("token", TOKEN) },
    { HOLDFAST_AUTH_TOKEN: TOKEN.repeat(300) },
    { HOLDFAST_AUTH_TOKEN_FILE: TOKEN },
    { HOLDFAST_AUTH_TOKEN_FILE: file("empty", "\n") },
    { HOLDFAST_TLS: "maybe" },
    { HOLDFAST_TLS_CA: key },
    { HOLDFAST_TLS_CERT: cert },
    { HOLDFAST_TLS_CERT: cert, HOLDFAST_TLS_KEY: cert },
  ]) {
    assert.throws(() => withEnv(env, {}), ({ code, message }) => {
      return code === "INVALID_ARGUMENT" && Object.keys(env).every((name) => message.includes(name)) && !message.includes(TOKEN);
    }, JSON.stringify(env));
  }
  await inEnv({ HOLDFAST_ADDRS: node.address }, () => {
    for (const options of [node.address, { token: "" }, { tls: null }]) assert.throws(() => Client.fromEnv(options), TypeError);
  });
});

test("a fallback to localhost is refused", async () => {
  for (const [name, value] of [["ADDRS", ""], ["ADDRS", " \n"], ["ADDR", ""], ["SERVERS", "n1"], ["URL", `http://me:${TOKEN}@n1`]]) {
    const named = ({ code, message }) => code === "INVALID_ARGUMENT" && message.startsWith(`HOLDFAST_${name}: `) && !message.includes(TOKEN);
    await inEnv({ [`HOLDFAST_${name}`]: value }, () => {
      assert.throws(() => Client.fromEnv(), named);
      assert.throws(() => new Client(), named);
    });
  }
  for (const env of [{}, { HOLDFAST_NATIVE_ADDR: ":7620" }, { HOLDFAST_ADDRS: "n1", HOLDFAST_URL: "n2" }]) withEnv(env, {});
  withEnv({ HOLDFAST_ADDRS: "" }, { addresses: "n1" });
  withEnv({ get HOLDFAST_URL() { throw new Error("not allowed, as in Deno"); } }, {});
  assert.throws(() => new Client([]), { code: "INVALID_ARGUMENT" });
});

test("a login in an address is not quoted", () => {
  const unquoted = ({ message }) => message.includes("login") && !message.includes(TOKEN);
  for (const address of [`me:${TOKEN}@n1:7620`, `${TOKEN}@n1`, `me:${TOKEN},${TOKEN}@n1`]) {
    assert.throws(() => withEnv({ HOLDFAST_ADDRS: address }, {}), unquoted);
    assert.throws(() => new Client(address), unquoted);
  }
});
