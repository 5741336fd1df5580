// The billing service of docs/guides/service.md, in JavaScript.

import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { createServer, request } from "node:http";
import { Client } from "holdfast";
import { Billing } from "./billing.mjs";

const LEDGER_URL = process.env.LEDGER_URL ?? "http://127.0.0.1:8090";
const PORT = Number(process.env.PORT ?? 8080);

/** @type {Billing["writeInvoice"]} */
async function writeInvoice(customer, token, signal) {
  const call = request(`${LEDGER_URL}/invoices/${customer}`, { method: "POST", headers: { "Fencing-Token": token }, signal, timeout: 15_000 });
  call.on("timeout", () => call.destroy(new Error("the ledger does not respond")));
  const [response] = await once(call.end(), "response");
  await once(response.resume(), "end");
  if (response.statusCode !== 200) throw new Error(`the ledger responded with ${response.statusCode}`);
}

const billing = new Billing(Client.fromEnv(), writeInvoice);

const server = createServer(async ({ method, url, headers }, response) => {
  const customer = /^POST \/bill\/([\w-]{1,64})$/.exec(`${method} ${url}`)?.[1];
  const requestId = String(headers["x-request-id"] || randomUUID());
  response.statusCode = customer ? await billing.bill(customer, requestId) : 404;
  if (!server.listening) response.setHeader("Connection", "close");
  response.end();
});

// The process ends by itself once the last request has released its lock: an idle client does not keep it alive.
for (const signal of ["SIGTERM", "SIGINT"]) {
  process.once(signal, () => {
    console.log("stopping");
    server.close();
  });
}
server.listen(PORT, "127.0.0.1", () => console.log(`listening on 127.0.0.1:${PORT}`));
