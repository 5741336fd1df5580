import { createHash } from "node:crypto";
import process from "node:process";

const seed = process.env.TEST_SEED || "1";
let drawn = 0;

/** Like Math.random, but the same sequence for the same TEST_SEED. */
export function random() {
  return createHash("sha256").update(`${seed} ${drawn++}`).digest().readUInt32BE() / 2 ** 32;
}
