import { after } from "./clock.js";
import { dial } from "./dial.js";
import { matches } from "./identity.js";

/** After this the IP address that last worked is tried. */
const SLOW_LOOKUP_MS = 250;

/**
 * Dials a name that has worked before. While its lookup fails or is slow, it tries `last`, and gives that up if the lookup
 * succeeds. A failure at `last` may come from another server, so the error is always that of the name.
 *
 * @param {import("./options.js").Address} address
 * @param {import("./remembered.js").LastAddress} last
 * @param {import("./options.js").Settings} settings
 * @param {import("./dial.js").Hooks} hooks
 * @returns {Promise<import("./connection.js").Connection>}
 */
export async function redial(address, last, settings, hooks) {
  /** @type {Record<"name" | "last", (reason: Error) => void>} */
  const abort = { name() {}, last() {} };
  let wanted = true; // whether `last` may still be dialled
  /** @param {Error} reason */
  const dropLast = (reason) => {
    wanted = false;
    abort.last(reason);
  };
  const resolved = () => dropLast(new Error("the name was resolved"));
  hooks.onSocket((reason) => {
    dropLast(reason);
    abort.name(reason);
  });

  const byName = dial(address, settings, {
    ...hooks,
    onSocket: (end) => (abort.name = end),
    onResolved: resolved,
  });
  let cancel = () => {};
  const due = new Promise((resolve) => {
    cancel = after(SLOW_LOOKUP_MS, () => resolve(undefined));
    byName.then(resolved, resolve); // a lookup that calls back at once is not reported
  });
  const byLast = due.then(() => !wanted ? byName : dial({ ...address, ip: last.ip }, settings, {
    ...hooks,
    onSocket: (end) => (abort.last = end),
    refusal: (found) => hooks.refusal(found) || (matches(last.identity, found) ? "" : "not a node of the cluster that was last seen here"),
  }).then((connection) => {
    abort.last = () => {};
    abort.name(new Error("the last address has answered"));
    return connection;
  }));
  return Promise.any([byName, byLast]).catch(() => byName).finally(cancel);
}
