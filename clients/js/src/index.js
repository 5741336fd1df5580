export { Client } from "./client.js";
export { HoldfastError } from "./errors.js";
export { Lock } from "./lock.js";
export { tryWithLock } from "./trywithlock.js";
