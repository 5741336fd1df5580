// The client checks the name in a certificate before it sends anything.

import { test } from "node:test";
import { checkCertificates } from "./certificates.js";

test("certificates", (t) => checkCertificates(t, [process.execPath]));

test("certificates, on a runtime that does not check the name", (t) => checkCertificates(t, [process.execPath], `
  import tls from "node:tls";
  const { connect } = tls;
  tls.connect = (options) => connect({ ...options, checkServerIdentity() {} });`));
