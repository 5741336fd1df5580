// node.js for bundlers: a bundle that is an ES module has no require() to load Node's modules with.

export { randomBytes } from "node:crypto";
export { default as dns } from "node:dns";
export { EventEmitter } from "node:events";
export { readFileSync } from "node:fs";
export { default as net } from "node:net";
export { hostname } from "node:os";
export { basename } from "node:path";
export { default as tls } from "node:tls";
