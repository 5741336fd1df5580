// A client from fromEnv reads its certificate and key again, and so survives their renewal.

import { test } from "node:test";
import { checkRenewal } from "./renewal.js";

test("a renewed certificate is used, also in place of a session of the old one", (t) => checkRenewal(t, [process.execPath], { resume: true }));
