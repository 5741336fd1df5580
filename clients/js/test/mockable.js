// Importing this makes the client use the global clock and timers, so that a test can replace them.

import { runtime } from "../src/runtime.js";

runtime.now = () => performance.now();
runtime.startTimer = (callback, ms) => {
  const timer = setTimeout(callback, ms).unref();
  return () => clearTimeout(timer);
};
