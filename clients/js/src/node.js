// What the client uses of Node's modules, required as "#node". Bundlers get node.mjs instead: add to both.

"use strict";

const { randomBytes } = require("node:crypto");
const dns = require("node:dns");
const { EventEmitter } = require("node:events");
const { readFileSync } = require("node:fs");
const net = require("node:net");
const { hostname } = require("node:os");
const { basename } = require("node:path");
const tls = require("node:tls");

module.exports = { basename, dns, EventEmitter, hostname, net, randomBytes, readFileSync, tls };
