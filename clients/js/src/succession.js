import { SEEK_EVERY_MS } from "./connection.js";

/** A key that nobody holds with token 0, which is never given: asking for its release shows who serves. */
export const PROBE_KEY = "holdfast-ready";

/**
 * Acts on a connection that leaves a ping unanswered. An active that dies or hands over ends its connections, but one that
 * is cut off says nothing, and the cluster replaces it after a second, long before its connection can be given up for dead.
 * So the others are asked whether they serve by now; when one does, all that was under way on the silent connection goes on
 * there.
 *
 * @param {import("./roster.js").Roster} roster
 * @param {import("./connection.js").Connection} silent
 */
export function seekSuccessor(roster, silent) {
  if (silent.standby || roster.active === "") return;
  if (silent.name !== roster.active) return silent.succeed();
  roster.explore(SEEK_EVERY_MS);
  for (const other of roster.connections()) {
    if (other.name === silent.name) continue;
    other.send({ op: "R", key: PROBE_KEY }, () => {
      if (other.name === roster.active) silent.succeed(); // its answer has made it the active
    });
  }
}
