// The real clock and timers of the process. Test frameworks replace the global ones, but a lease expires in real time, and
// a callback that a fake timer drops would stall a connection for good. No other file of the client uses those globals.

import { performance } from "node:perf_hooks";
import timers from "node:timers";
import { scheduler } from "node:timers/promises";

// Fake timers replace Date, performance.now and process.hrtime, but not process.uptime, which is monotonic too. Deno
// computes that from the global performance.now, so there the prototype's method is the real one.
const uptime = process.uptime.bind(process);

/** @type {() => number} */
const now = process.versions.deno ? Object.getPrototypeOf(performance).now.bind(performance) : () => uptime() * 1000;

// Jest replaces only the globals. Sinon and node:test also patch this module, perhaps before the client is loaded.
const { setTimeout, clearTimeout, setImmediate, clearImmediate } = timers;
const patched = !isReal(setTimeout, clearTimeout, "setTimeout", "_onTimeout") ||
  !isReal(setImmediate, clearImmediate, "setImmediate", "_onImmediate");

/**
 * A function with another name may only wrap the real one, as instrumentation does. It then returns Node's own handle.
 *
 * @param {Function} start
 * @param {Function} cancel
 * @param {string} name of `start`
 * @param {string} field that only a real handle has
 */
function isReal(start, cancel, name, field) {
  if ("clock" in start) return false;
  if (start.name === name) return true;
  const handle = start(() => {}, 0);
  cancel(handle);
  return field in Object(handle);
}

/**
 * Neither patches the prototype of the scheduler. Its timers cost much more to cancel, so they are only the fallback.
 *
 * @type {typeof scheduler}
 */
const unpatched = "wait" in Object.getPrototypeOf(scheduler) ? Object.getPrototypeOf(scheduler) : scheduler;

/** The longest delay of a timer. Beyond it setTimeout fires at once. */
export const LONGEST_TIMEOUT = 2 ** 31 - 1;

/**
 * @param {() => void} callback
 * @param {number} ms
 * @param {boolean} [ref] whether it keeps the process alive
 * @returns {() => void} what cancels it
 */
function startTimer(callback, ms, ref = false) {
  if (patched) {
    const controller = new AbortController();
    const { signal } = controller;
    unpatched.wait.call(scheduler, ms, { ref, signal }).then(() => signal.aborted || callback(), () => {});
    return () => controller.abort();
  }
  const timer = setTimeout(callback, ms);
  if (!ref) timer.unref();
  return () => clearTimeout(timer);
}

/** The client's own tests replace these two to simulate time. */
export const runtime = { now, startTimer };

/**
 * Keeps the process alive.
 *
 * @returns {() => void} what lets it end
 */
export function keepAlive() {
  let cancel = () => {};
  const renew = () => void (cancel = startTimer(renew, 1000, true)); // short: under fake timers Bun cannot cancel it
  renew();
  return () => cancel();
}

/**
 * Calls `callback` after the event loop has read its sockets.
 *
 * @param {() => void} callback
 */
export function afterPoll(callback) {
  if (patched) unpatched.yield.call(scheduler).then(callback);
  else setImmediate(callback);
}

/**
 * Like queueMicrotask. What `callback` throws is an uncaught exception, not an unhandled rejection.
 *
 * @param {() => void} callback
 */
export async function defer(callback) {
  await null;
  try {
    callback();
  } catch (error) {
    afterPoll(() => {
      throw error;
    });
  }
}
