import { HoldfastError } from "./errors.js";
import { PROBE_KEY } from "./succession.js";
import { Retry } from "./trip.js";

const NOT_ALLOWED = 3; // the active node's response to a client that may not use PROBE_KEY

/**
 * Takes the place of a request that the node would not understand. It rejects if that node is the active one, and otherwise
 * resolves with a redirect that leads the trip on.
 *
 * @param {import("./trip.js").Trip} trip
 * @param {import("./connection.js").Connection} connection
 * @param {string} key
 * @param {string} purpose
 * @returns {Promise<Retry>}
 */
export async function refuseOldNode(trip, connection, key, purpose) {
  const outcome = await trip.response(connection, connection.send({ op: "R", key: PROBE_KEY }, () => {}));
  if (outcome instanceof Retry && outcome.reply?.code !== NOT_ALLOWED) return outcome;
  throw new HoldfastError("UPGRADE_NEEDED", `"${key}": node ${connection.name} is too old to ${purpose}: upgrade it`, { key });
}
