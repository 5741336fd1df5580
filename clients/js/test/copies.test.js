// Two copies of the package in one program, as with import and require(), or two bundles.

import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { test } from "node:test";
import { Billing } from "../../../examples/service/node/billing.mjs";
import * as imported from "../src/index.js";
import { Node } from "./nodes.js";

const required = createRequire(import.meta.url)("../index.cjs");
Object.defineProperty(required.HoldfastError, "name", { value: "e" }); // as after minification

const PAIRS = [[imported, required], [required, imported]];

test("instanceof HoldfastError", () => {
  assert.notEqual(imported.HoldfastError, required.HoldfastError);
  for (const [ours, theirs] of PAIRS) {
    class Custom extends ours.HoldfastError {}
    class Derived extends Custom {}
    class Sibling extends theirs.HoldfastError {}
    for (const [Kind, isCustom] of [[ours.HoldfastError, false], [theirs.HoldfastError, false], [Sibling, false], [Custom, true], [Derived, true]]) {
      const error = new Kind("LOST", "lost");
      assert.deepEqual([error instanceof ours.HoldfastError, error instanceof Custom], [true, isCustom]);
    }
    const lookalike = Object.assign(new Error("lost"), new theirs.HoldfastError("LOST", "lost"), { name: "HoldfastError" });
    for (const value of [null, undefined, 1, "LOST", Symbol(), Object.create(null), ours.HoldfastError.prototype, lookalike]) {
      assert.deepEqual([value instanceof ours.HoldfastError, value instanceof Custom], [false, false]);
    }
  }
});

test("tryWithLock with a client of the other copy", async (t) => {
  const node = await new Node().start();
  t.after(() => node.stop("SIGKILL"));
  for (const [index, [ours, theirs]] of PAIRS.entries()) {
    const client = new theirs.Client(node.address);
    const first = await ours.tryWithLock(client, `jobs/${index}`, { holdAtLeastMs: 600_000 }, () => 7);
    const second = await ours.tryWithLock(client, `jobs/${index}`, assert.fail);
    await client.acquire(`customers/${index}`);
    assert.equal(await new Billing(client, assert.fail, 0).bill(index, "request"), 409); // the service guide's handler
    await client.close();
    assert.deepEqual([first.get(), second.outcome], [7, "busy"]);
    assert.ok(second.error instanceof ours.HoldfastError);
  }
});
