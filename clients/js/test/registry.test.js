import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";
import { Registry } from "../src/registry.js";

test("a registry keeps the entries of a Map, in the same order", () => {
  const registry = new Registry();
  const map = new Map();
  for (let step = 0; step < 5000; step++) {
    const key = (step * 7) % 50;
    for (const each of [registry, map]) {
      if (step === 2500) each.clear();
      else if (step % 3 === 0) each.delete(key);
      else each.set(key, step);
    }
    assert.deepEqual(
      [registry.size, registry.has(key), registry.get(key), registry.values()],
      [map.size, map.has(key), map.get(key), [...map.values()]],
    );
  }
});

test("the values of a registry are a snapshot", () => {
  const registry = new Registry();
  registry.set(1, "deleted");
  const values = registry.values();
  registry.delete(1);
  registry.set(2, "added");
  assert.deepEqual(values, ["deleted"]);
});

test("a large registry copies at most one entry per deletion", () => {
  const entries = 10_000;
  const registry = new Registry();
  for (let key = 0; key < entries; key++) registry.set(key, key);
  const RealMap = Map;
  let copied = 0;
  globalThis.Map = class extends RealMap {
    constructor(source) {
      super(source);
      copied += this.size;
    }
  };
  try {
    for (let key = 0; key < entries; key++) registry.delete(key);
  } finally {
    globalThis.Map = RealMap;
  }
  assert.ok(copied > 0 && copied <= entries, `${entries} deletions copied ${copied} entries`);
});

test("the deleted entries of an old registry do not reach the old generation", () => {
  const program = `
    import { getHeapSpaceStatistics } from "node:v8";
    import { Registry } from ${JSON.stringify(new URL("../src/registry.js", import.meta.url))};
    const oldBytes = () => getHeapSpaceStatistics().find((space) => space.space_name === "old_space").space_used_size;
    const registry = new Registry();
    gc();
    gc();
    const before = oldBytes();
    for (let key = 0; key < 10_000; key++) {
      registry.set(key, new Array(100).fill(key));
      registry.delete(key - 50);
      if (key % 1000 === 0) gc({ type: "minor" });
    }
    console.log(oldBytes() - before);
  `;
  const promoted = Number(execFileSync(process.execPath, ["--expose-gc", "--input-type=module", "--eval", program]));
  assert.ok(promoted < 2_000_000, `${promoted} bytes were promoted, of 8 MB`);
});
