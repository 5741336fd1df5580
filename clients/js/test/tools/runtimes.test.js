// Bun and Deno have their own implementations of node:tls.

import { test } from "node:test";
import { checkCertificates } from "../certificates.js";
import { needs } from "../project.js";

test("certificates on Bun", needs("TEST_BUN"), (t) => checkCertificates(t, [process.env.TEST_BUN]));

test("certificates on Deno", needs("TEST_DENO"), (t) => checkCertificates(t, [process.env.TEST_DENO, "run", "--allow-all"]));
