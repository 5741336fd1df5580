// The client's timers, on a clock that only the test moves.

import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { Binding } from "../src/binding.js";
import { after, Alarm } from "../src/clock.js";
import "./mockable.js";

/** Runs `work` with the pending timers, and with a function that sets the clock and fires the oldest of them. */
async function withClock(work) {
  const real = { setTimeout, clearTimeout };
  const timers = new Set();
  let time = 0;
  Object.defineProperty(performance, "now", { value: () => time, configurable: true });
  Object.assign(globalThis, {
    clearTimeout: (timer) => timers.delete(timer),
    setTimeout(ring, ms) {
      const timer = { ring, ms, unref: () => timer };
      timers.add(timer);
      return timer;
    },
  });
  try {
    await work(timers, (at) => {
      const [timer] = timers;
      timers.delete(timer);
      time = at;
      timer.ring();
    });
  } finally {
    delete performance.now;
    Object.assign(globalThis, real);
  }
}

const delays = (timers) => [...timers].map(({ ms }) => ms);

for (const [name, at, atOnce, afterATurn, left] of [
  ["early waits for the rest", 98.5, 0, 0, [2]],
  ["on time rings at once", 100, 1, 1, []],
  ["a little late rings at once", 149, 1, 1, []],
  ["much too late lets sockets be read first", 150, 0, 1, []],
]) {
  test(`a timer that fires ${name}`, () => withClock(async (timers, fire) => {
    let rings = 0;
    after(100, () => rings++);
    fire(at);
    assert.deepEqual([rings, delays(timers)], [atOnce, left]);
    await nextTurn();
    assert.equal(rings, afterATurn);
  }));
}

test("a late timer can be cancelled until it rings", () => withClock(async (_, fire) => {
  let rings = 0;
  const cancel = after(100, () => rings++);
  fire(1000);
  cancel();
  await nextTurn();
  assert.equal(rings, 0);
}));

test("a timer beyond the range of setTimeout waits in steps, and an endless one sets none", () => withClock((timers, fire) => {
  after(Infinity, assert.fail);
  after(2 ** 31 + 9, assert.fail);
  assert.deepEqual(delays(timers), [2 ** 31 - 1]);
  fire(2 ** 31 - 1);
  assert.deepEqual(delays(timers), [10]);
}));

test("an alarm rings once, at the last time that was set", () => withClock((timers, fire) => {
  const rung = [];
  const alarm = new Alarm((due) => rung.push(due));
  alarm.set(100);
  alarm.set(300);
  alarm.setEarlier(200);
  alarm.setEarlier(250);
  assert.deepEqual(delays(timers), [200]);
  fire(201);
  assert.deepEqual([rung, delays(timers)], [[200], []]);
}));

test("an alarm that was switched off has no timer, and can be set to the same time again", () => withClock((timers) => {
  const alarm = new Alarm(assert.fail);
  for (const [at, wanted] of [[100, [100]], [Infinity, []], [100, [100]]]) {
    alarm.set(at);
    assert.deepEqual(delays(timers), wanted);
  }
}));

test("a binding pings at exactly a quarter of its window, and closes at exactly half", () => withClock((_, fire) => {
  const calls = [];
  const record = (name) => () => calls.push([name, performance.now()]);
  new Binding({ answered: 0, windowMs: 4000, pingNow: record("ping"), end: record("close") }).add({});
  fire(1000);
  fire(2000);
  assert.deepEqual(calls, [["ping", 1000], ["close", 2000]]);
}));
