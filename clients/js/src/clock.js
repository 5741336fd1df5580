// Time as the client sees it: milliseconds on the monotonic clock, which no change of the date moves. Like Go's, it may
// stand still while a machine is suspended, never while a process is stopped.

import { afterPoll, LONGEST_TIMEOUT, runtime } from "./runtime.js";

export const now = () => runtime.now();

const LONGEST_PAUSE_MS = 200;

/** Beyond it a timer is late because the process stood still. */
const LATE_MS = 50;

/**
 * Calls `ring` once `ms` have passed: never earlier, as setTimeout may, and after months if need be. It does not keep
 * the process alive. Returns what cancels it.
 *
 * After a turn of the event loop that took long, timers come before sockets are read. Then what has arrived goes first:
 * nobody is to count as silent whose answer is there.
 *
 * @param {number} ms Infinity = never
 * @param {() => void} ring
 * @returns {() => void}
 */
export function after(ms, ring) {
  if (ms === Infinity) return () => {};
  const due = now() + ms;
  let stopTimer = () => {};
  let cancelled = false;
  const wake = () => {
    const late = now() - due;
    if (late < 0) arm();
    else if (late < LATE_MS) ring();
    else afterPoll(() => cancelled || ring());
  };
  const arm = () => {
    const left = Math.ceil(due - now());
    stopTimer = runtime.startTimer(wake, Math.min(Math.max(left, 0), LONGEST_TIMEOUT));
  };
  arm();
  return () => {
    cancelled = true;
    stopTimer();
  };
}

/** How long to wait before each next try: longer each time, and no two clients' are the same. */
export class Pauses {
  #ms;

  /** @param {number} [firstMs] */
  constructor(firstMs = 50) {
    this.#ms = firstMs;
  }

  next() {
    const ms = Math.min(this.#ms, LONGEST_PAUSE_MS);
    this.#ms = 2 * ms;
    return (0.8 + 0.4 * Math.random()) * ms;
  }
}

/**
 * One moment at which something is due, which can be moved.
 */
export class Alarm {
  #ring;
  #at = Infinity;
  #cancel = () => {};

  /** @param {(due: number) => void} ring */
  constructor(ring) {
    this.#ring = ring;
  }

  /** @param {number} at on the clock of now(); Infinity = never */
  set(at) {
    if (at === this.#at) return;
    this.#cancel();
    this.#at = at;
    this.#cancel = after(at - now(), () => {
      this.#at = Infinity;
      this.#ring(at);
    });
  }

  /** @param {number} at */
  setEarlier(at) {
    if (at < this.#at) this.set(at);
  }
}
