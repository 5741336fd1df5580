// Uses what release 7492e96 added to the JavaScript client.
import { once } from "node:events";
import fs from "node:fs";
import net from "node:net";
import os from "node:os";
import path from "node:path";
import process from "node:process";

const [library, addresses] = process.argv.slice(2);
process.exitCode = 1; // Node.js also exits if a promise never settles

const directory = fs.mkdtempSync(path.join(os.tmpdir(), "holdfast-"));
process.on("exit", () => fs.rmSync(directory, { recursive: true }));
const tokenFile = path.join(directory, "token");
fs.writeFileSync(tokenFile, "the-first-auth-token\n");
process.env.HOLDFAST_AUTH_TOKEN_FILE = tokenFile;

import(library).then(async ({ Client }) => {
  process.env.HOLDFAST_ADDRS = addresses;
  const client = Client.fromEnv();
  await (await client.acquire("js")).release();
  await client.close();

  // The file is read again for each connection. The listener closes each one after its hello.
  const listener = net.createServer((socket) => {
    socket.on("error", () => {}).once("data", (hello) => {
      if (hello.includes("the-second-auth-token")) listener.emit("rotated");
      socket.destroy();
    });
  });
  await once(listener.listen(0, "127.0.0.1"), "listening");
  process.env.HOLDFAST_ADDRS = `127.0.0.1:${listener.address().port}`;
  const rotating = Client.fromEnv();
  fs.writeFileSync(tokenFile, "the-second-auth-token\n");
  const waiting = rotating.acquire("js").catch(() => {});
  await once(listener, "rotated");
  listener.close();
  await Promise.all([rotating.close(), waiting]);
  process.exitCode = 0;
});
