// When a client pings while an acquire waits.

import { assertTimes, simulated, sleep } from "./simulated.js";

simulated("only the first ping of a wait is early", {}, async (client, node) => {
  node.intercept("A");
  const start = performance.now();
  const waiting = client.acquire("jobs");
  await sleep(3000);
  assertTimes(node.requests("P"), start, [750, 1750, 2750]);
  node.answer(node.requests("A")[0]);
  await waiting;
});
