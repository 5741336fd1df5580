// Connects with the options in a JSON argument, and prints why it cannot until it can: see programs_test.go.

import { readFileSync } from "node:fs";
import { Client } from "../../../../../clients/js/src/index.js";

const given = JSON.parse(process.argv[2]);
const follow = given.OnlyConfigured ? "configured" : "any";

function create() {
  if (given.Source === "environment") return Client.fromEnv({ follow });
  if (given.Source === "both") return Client.fromEnv({ addresses: given.Addr, authToken: given.Token, tls: true, follow });
  const tls = {};
  if (given.CA) tls.ca = readFileSync(given.CA);
  if (given.ServerName) tls.servername = given.ServerName;
  if (given.Cert) Object.assign(tls, { cert: readFileSync(given.Cert), key: readFileSync(given.Key) });
  return new Client(given.Addr, { authToken: given.Token, tls: Object.keys(tls).length === 0 || tls, follow });
}

const client = create();
setInterval(() => console.log(JSON.stringify(client.status(), (_, value) => (value instanceof Error ? value.message : value))), 50);
client.ready().then(() => console.log("succeeded"));
