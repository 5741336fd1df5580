// Compiled without the types of Node: whoever uses the client need not have them.

import { Client, HoldfastError, tryWithLock, type AcquireOptions, type Holders, type Lock } from "../../index.js";

const options: AcquireOptions = { leaseMs: 30_000, waitMs: 10_000, onLost: ({ reason }) => reason === "expired" };

export async function use(client: Client, signal: AbortSignal): Promise<number> {
  client.on("lost", ({ key, token }) => [key?.length, token?.toFixed()]).off("connect", ({ address }) => address);
  const lock: Lock = await client.acquire("jobs", options);
  await lock.extend(60_000, { signal });
  await lock.release();
  const maybe = await client.tryAcquire("jobs", { shared: true });
  // @ts-expect-error: it may be null
  maybe.release();
  // @ts-expect-error: a try does not wait
  await client.tryAcquire("jobs", { waitMs: 1 });
  // @ts-expect-error: only the client makes locks
  new Lock();
  const { active, connections } = client.status();
  const text: string = active ?? connections[0]?.error?.message ?? "";
  const length: number = await client.withLock("jobs", async ({ token }) => text.length + token);
  return client.lead("jobs", { signal }, () => length);
}

export async function findLeader(client: Client, signal: AbortSignal): Promise<string> {
  const { slot } = await client.acquire("gpu", { slots: 4, resize: true, value: "10.0.0.1:80" });
  // @ts-expect-error: it may be null
  slot.toFixed();
  if ((await client.holders("jobs")).total > 1) return "";
  for await (const [leader] of client.follow("jobs", { signal })) if (leader) return leader.value;
  return "";
}

export async function weigh(client: Client): Promise<readonly number[]> {
  const { slotNumbers } = await client.acquire("gpu", { slots: 4, weight: 2 });
  // @ts-expect-error: it is frozen
  slotNumbers.push(3);
  return slotNumbers;
}

/** A test double that was written before there were weights. */
export const fakeHolders: Client["holders"] = async (): Promise<Holders> =>
  Object.assign([{ owner: "me", value: "", slot: 0, token: 1, remainingMs: 1 }], { total: 1, slots: 2, shared: false });

export async function handle(client: Client, headers: { get(name: string): string | null }): Promise<number> {
  const result = await tryWithLock(client, "jobs", { owner: headers.get("id"), holdAtLeastMs: 1000 }, async ({ token }) => token);
  // @ts-expect-error: it may be null
  result.error.message;
  if (result.outcome !== "done") return result.error.code.length;
  await tryWithLock(client, "jobs", options, () => {});
  // @ts-expect-error: it always extends
  await tryWithLock(client, "jobs", { autoExtend: false }, () => {});
  // @ts-expect-error: only tryWithLock has that option
  await client.withLock("jobs", { holdAtLeastMs: 1000 }, () => {});
  return result.get() + (await tryWithLock(client, "jobs", () => "text")).get().length;
}

export function explain(error: unknown): string {
  if (!(error instanceof HoldfastError)) return String(error);
  // @ts-expect-error: no such code
  if (error.code === "BUSY") return "";
  return error.code === "LOST" ? `lost: ${error.reason}` : error.message;
}

export const clients = [new Client(), new Client("a:7620,b:7620"), new Client(["a:7620"] as const, { tls: { ca: "…" } })];

export async function scheduled(client: Client): Promise<never> {
  await client.withLock("report", { owner: "request-7" }, (lock) => lock.release({ afterMs: 60_000 }));
  const locks = await client.acquireAll(["a", "b"]);
  await Promise.resolve("any result").then(locks.release);
  throw new HoldfastError("LOST", "made by a mock", { key: "a", reason: "expired" });
}
