import { after } from "./clock.js";
import { dial } from "./dial.js";
import { matches } from "./identity.js";

/** After this the IP address that last worked is tried. It is also the pause between such tries. */
const SLOW_LOOKUP_MS = 250;

/**
 * Dials a name that has worked before. While its lookup fails or is slow, it tries `last`, and gives that up if the lookup
 * succeeds. After a dial error it tries `last` again for as long as the lookup is pending. A failure at `last` may come from
 * another server, so the error is that of the name, and only mentions a server that was refused there.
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
  let pending = true;
  let wake = () => {};
  const settled = () => {
    pending = false;
    wake();
  };
  byName.then(resolved, () => {}).then(settled); // a lookup that calls back at once is not reported
  /** @returns {Promise<void>} */
  const pause = () => new Promise((resolve) => {
    const cancel = after(SLOW_LOOKUP_MS, resolve);
    wake = () => {
      cancel();
      resolve();
    };
    if (!pending) wake();
  });

  let refused = "";
  const dialLast = async () => {
    await pause();
    while (wanted) {
      try {
        const connection = await dial({ ...address, ip: last.ip }, settings, {
          ...hooks,
          onSocket: (end) => (abort.last = end),
          refusal: (found) => {
            if (!matches(last.identity, found)) refused = "not a node of the cluster that was last seen there";
            return hooks.refusal(found) || refused;
          },
        });
        abort.last = () => {};
        abort.name(new Error("the last address has answered"));
        connection.isFallback = true;
        return connection;
      } catch (error) {
        if (/** @type {{ syscall?: string }} */ (error).syscall !== "connect") break;
      }
      await pause();
      if (!pending) break;
    }
    return byName;
  };
  return Promise.any([byName, dialLast()]).catch(() => byName).catch((error) => {
    throw wanted && refused ? new Error(`${error.message}; at its last address, ${last.ip}: ${refused}`, { cause: error }) : error;
  });
}
