// Bun emits "end" but never "close" for a socket that is written to just after a reset.

import assert from "node:assert/strict";
import { simulated, sleep } from "./simulated.js";

simulated("a connection that ends without closing is given up at once", {}, async (client, node) => {
  const [link] = node.links;
  link.emit("end");
  await sleep(1);
  assert.ok(link.destroyed);
  assert.ok(client.status().connections.some(({ state }) => state === "disconnected"));
});
