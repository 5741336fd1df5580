// Time as the client sees it: milliseconds on the monotonic clock, which no change of the date moves. Like Go's, it may
// stand still while a machine is suspended, never while a process is stopped.

import { AsyncResource } from "node:async_hooks";
import { Registry } from "./registry.js";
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
  const due = now() + ms;
  return countDown((time) => due - time, ring);
}

/** The current asynchronous context. It stays usable after emitDestroy, without which Jest reports an open handle. */
function captureContext() {
  const context = new AsyncResource("holdfast", { requireManualDestroy: true });
  context.emitDestroy();
  return context;
}

const noCaller = captureContext();

/**
 * Like `after`, for a timer that outlasts its call: it does not keep the caller's AsyncLocalStorage values alive.
 *
 * @param {number} ms
 * @param {() => void} ring
 */
export function afterDetached(ms, ring) {
  noCaller.runInAsyncScope(() => after(ms, ring));
}

/**
 * Like `after`, but counts only running time. This is the timer for whatever a node is given time for.
 *
 * @param {number} ms
 * @param {() => void} ring
 * @param {number} [until] on the clock of now(): it rings then at the latest
 */
export function afterRunning(ms, ring, until = Infinity) {
  const due = runningTime() + ms;
  return countDown((time) => Math.min(due - runningTime(time), until - time), ring);
}

/**
 * @param {(time: number) => number} leftMs falls no faster than real time
 * @param {() => void} ring
 * @returns {() => void} what cancels it
 */
function countDown(leftMs, ring) {
  let due = 0;
  let stopTimer = () => {};
  let cancelled = false;
  const wake = () => {
    if (leftMs(now()) > 0) arm();
    else if (now() - due < LATE_MS) ring();
    else afterPoll(() => cancelled || ring());
  };
  const arm = () => {
    const time = now();
    const left = leftMs(time);
    if (left === Infinity) return;
    due = time + left;
    stopTimer = runtime.startTimer(wake, Math.min(Math.max(Math.ceil(left), 0), LONGEST_TIMEOUT));
  };
  arm();
  return () => {
    cancelled = true;
    stopTimer();
  };
}

// A stall is time in which the process is stopped or its event loop is blocked. Only a periodic timer can measure it: a
// timeout that fires on time may still have been blocked for nearly all of its length.

const TICK_MS = 100;

let watchers = 0;
let lastTick = Infinity; // without watchers, no time counts as a stall
let pastStallsMs = 0;

/** @param {number} time */
const stallsUntil = (time) => pastStallsMs + Math.max(time - lastTick - TICK_MS - LATE_MS, 0);

/** The length of all stalls so far. The first 150 ms of each may be missing. */
export const stalledMs = () => stallsUntil(now());

/** A clock that stops during stalls. Timeouts for nodes use it; leases never do. */
export function runningTime(time = now()) {
  return time - stallsUntil(time);
}

/**
 * Measures stalls. It does not keep the process alive.
 *
 * @returns {() => void} what ends it, to be called once
 */
export function watchStalls() {
  let stopTimer = () => {};
  const tick = () => {
    const time = now();
    pastStallsMs = stallsUntil(time);
    lastTick = time;
    stopTimer = runtime.startTimer(tick, TICK_MS);
  };
  watchers++;
  tick();
  return () => {
    stopTimer();
    if (--watchers === 0) lastTick = Infinity;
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

/** Longer than many locks are held. */
const START_DELAY_MS = 50;

/** Starts the timers of distant alarms a little later, from one timer of its own. An alarm that is cancelled by then needs none. */
export class AlarmStarter {
  /** @type {Registry<() => void, () => void>} */
  #waiting = new Registry();
  #scheduled = false;

  /**
   * @param {() => void} start
   * @returns {() => void} what cancels it
   */
  add(start) {
    this.#waiting.set(start, start);
    if (!this.#scheduled) afterDetached(START_DELAY_MS, this.#startAll);
    this.#scheduled = true;
    return () => this.#waiting.delete(start);
  }

  // Not a closure of `add`, which would keep that caller's alarm alive.
  #startAll = () => {
    this.#scheduled = false;
    for (const start of this.#waiting.values()) start();
    this.#waiting.clear();
  };
}

/**
 * One moment at which something is due, which can be moved. It keeps the asynchronous context in which it was made, not that
 * of the caller who has moved it.
 */
export class Alarm {
  #ring;
  #starter;
  #scope = captureContext();
  #at = Infinity;
  #cancel = () => {};

  /**
   * @param {(due: number) => void} ring
   * @param {AlarmStarter} [starter]
   */
  constructor(ring, starter) {
    this.#ring = ring;
    this.#starter = starter;
  }

  /** @param {number} at on the clock of now(); Infinity = never */
  set(at) {
    if (at === this.#at) return;
    this.#cancel();
    this.#at = at;
    if (at === Infinity) return;
    if (this.#starter && at - now() > 2 * START_DELAY_MS) this.#cancel = this.#starter.add(() => this.#start(at));
    else this.#start(at);
  }

  /** @param {number} at */
  #start(at) {
    this.#cancel = this.#scope.runInAsyncScope(() => countDown((time) => at - time, () => {
      this.#at = Infinity;
      this.#ring(at);
    }));
  }

  /** @param {number} at */
  setEarlier(at) {
    if (at < this.#at) this.set(at);
  }
}
