// The sources are CommonJS so that require() and import give the same classes: Node 18 cannot require an ES module.

"use strict";

const { Client } = require("./client.js");
const { HoldfastError } = require("./errors.js");
const { Lock } = require("./lock.js");

module.exports = { Client, HoldfastError, Lock };
