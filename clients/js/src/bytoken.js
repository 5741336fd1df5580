// Release and extension of a grant by key and token, whichever process acquired it. A grant that this client holds is
// changed through its handles, so that their `held`, `remainingMs` and `signal` stay correct.

import { now, runningTime } from "./clock.js";
import { lostError } from "./errors.js";
import { Trip } from "./trip.js";
import { AT_LEAST } from "./wire.js";

/** @typedef {import("./core.js").Core} Core */
/** @typedef {{ key: string, token: bigint }} Grant */

/**
 * @param {Core} core
 * @param {Grant} grant
 */
const handlesOf = (core, { key, token }) => core.handles(token).filter((hold) => hold.key === key);

/**
 * @param {Core} core
 * @param {Grant} grant
 */
export async function release(core, grant) {
  const { key, token } = grant;
  const [own, ...others] = handlesOf(core, grant);
  for (const hold of others) hold.lose("denied");
  if (own) return own.release();
  // Named, because the grant may have a ticket that its user will send again: the release must not be repeated later.
  const { held } = await core.release({ key, named: true }, token);
  if (!held) throw lostError(key, Number(token), "denied");
}

/**
 * It never shortens the lease, because a holder in another process would not learn of that.
 *
 * @param {Core} core
 * @param {Grant} grant
 * @param {{ leaseMs: number, signal: AbortSignal | undefined }} how
 * @returns {Promise<number>} the lease in ms, counted from the call
 */
export async function extend(core, grant, { leaseMs, signal }) {
  const { key, token } = grant;
  const began = now();
  const deadline = runningTime() + core.settings.releaseRetryMs;
  const handles = handlesOf(core, grant);
  if (handles.length > 0) {
    await Promise.all(handles.map((hold) => hold.extend(leaseMs, signal, { atLeast: true, deadline })));
    return Math.floor(Math.min(...handles.map((hold) => hold.until)) - began);
  }
  const trip = new Trip(core, { signal, deadline, patient: true, urgent: true });
  try {
    const reply = await trip.repeat((connection) => {
      /** @type {import("./wire.js").Request} */
      const request = { op: "E", key, token, leaseMs: core.floors.clamp(token, leaseMs, connection), options: AT_LEAST };
      return trip.response(connection, connection.send(request, () => {}));
    });
    if (reply.status !== "E") throw lostError(key, Number(token), "denied");
    return reply.leaseMs ?? 0;
  } finally {
    trip.end();
  }
}
