// The golden frames of the protocol: wire/testdata.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { encodeRequest, ProtocolError, ReplyReader } from "../src/wire.js";

const vectors = (file) => JSON.parse(readFileSync(new URL(`../../../wire/testdata/${file}.json`, import.meta.url), "utf8"));

const bytes = (hex) => Buffer.from(hex, "hex");

/** The fields as this client names them. It ignores the age of a grant. */
function translate(frame) {
  const fields = Object.entries(frame).filter(([name]) => name !== "age_us").map(([name, value]) => {
    const ours = name.replace(/_(.)/g, (_, letter) => letter.toUpperCase());
    if (["token", "after", "cursor", "attempt", "epoch"].includes(name)) return [ours, BigInt(value)];
    if (name === "holders") return [ours, value.map((record) => ({ slot: null, ...translate(record) }))];
    if (name === "ticket" || name === "auth") return [ours, bytes(value)];
    return [ours, value];
  });
  return Object.fromEntries(fields);
}

function read(...chunks) {
  const reader = new ReplyReader();
  const replies = [];
  for (const chunk of chunks) {
    reader.push(chunk);
    for (let reply = reader.next(); reply; reply = reader.next()) replies.push(reply);
  }
  return replies;
}

test("requests are encoded to the byte", (t) => {
  t.mock.method(Buffer, "allocUnsafe", (size) => Buffer.alloc(size, 0xaa)); // no byte may be left as it was
  const known = vectors("requests").filter(({ trailing }) => !trailing);
  assert.ok(known.length > 20);
  for (const { name, frame, hex } of known) assert.equal(encodeRequest(translate(frame), frame.id ?? 0).toString("hex"), hex, name);
});

test("replies are decoded, in whatever pieces they come", () => {
  const all = vectors("replies");
  for (const { name, frame, hex } of all) {
    const whole = bytes(hex);
    const [reply] = read(whole);
    assert.deepEqual(reply, translate(frame), name);
    assert.deepEqual(read(...Array.from(whole, (_, i) => whole.subarray(i, i + 1))), [reply], `${name}, byte by byte`);
    assert.deepEqual(read(whole.subarray(0, -1)), [], `${name}, not whole`);
  }
  assert.equal(read(bytes(all.map(({ hex }) => hex).join(""))).length, all.length);
});

test("what no server sends is refused", () => {
  for (const { name, hex } of vectors("malformed_replies")) {
    assert.throws(() => read(bytes(hex)), ProtocolError, name);
  }
});
