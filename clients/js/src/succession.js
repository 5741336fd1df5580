import { isService, SEEK_EVERY_MS } from "./connection.js";
import { afterPoll } from "./runtime.js";

/** A key that nobody holds with token 0, which is never given: asking for its release shows who serves. */
export const PROBE_KEY = "holdfast-ready";

/**
 * Acts on a connection that leaves a ping unanswered. An active that dies or hands over ends its connections, but one that
 * is cut off says nothing, and the cluster replaces it after a second, long before its connection can be given up for dead.
 * So the others are asked whether they serve by now; when one does, all that was under way on the silent connection goes on
 * there. The same goes for other addresses of the same node, because only the route may have stalled, as it does when a
 * forwarding standby freezes. Behind a load balancer, each connection can have a route of its own.
 *
 * @param {import("./roster.js").Roster} roster
 * @param {import("./connection.js").Connection} silent
 */
export function seekSuccessor(roster, silent) {
  if ((silent.standby || roster.active === "") && !silent.hasWaitingCall) return;
  if (roster.active !== "" && silent.name !== roster.active) return silent.succeed();
  roster.explore(SEEK_EVERY_MS);
  for (const other of roster.connections()) {
    if (other.name === silent.name && other.address === silent.address) {
      if (other === silent || !roster.scouts.suspectsBalancer(other.address, other.name)) continue;
      if (!other.hasAnsweredSincePingOf(silent)) { // the node may just be paused
        other.pingNow(); // if it has stalled too, a new connection is kept
        continue;
      }
    }
    other.send({ op: "R", key: PROBE_KEY }, ({ reply }) => {
      // Deferred, so that what has arrived on the silent connection meanwhile is read first.
      if (reply && isService(reply)) afterPoll(() => silent.succeed());
    });
  }
}
