// Working code that must compile under the settings of `tsc --init`, with and without the types of Node.

import { Client, tryWithLock, type AcquireOptions, type ClientEvents, type ClientOptions } from "holdfast";

/** Every option, with the value undefined. */
type Unset<Options> = Record<keyof Options, undefined>;

export async function passUnset(acquire: Unset<AcquireOptions>, options: Unset<ClientOptions>, signal: AbortSignal | undefined) {
  const client = Client.fromEnv({ ...options, addresses: undefined });
  await new Client(undefined, options).ready({ signal });
  const lock = await client.acquire("jobs", acquire);
  await client.tryAcquire("jobs", acquire);
  await client.acquireAll(["jobs"], acquire);
  await client.withLock("jobs", acquire, () => {});
  await tryWithLock(client, "jobs", { ...acquire, holdAtLeastMs: undefined }, () => {});
  await client.lead("jobs", acquire, () => {});
  await lock.extend(undefined, { signal });
  await client.extend("jobs", 1, undefined, { signal });
  await client.extendAtLeast("jobs", 1, undefined, { signal });
  await client.holders("jobs", { signal });
  for await (const [holder] of client.follow("jobs", { signal })) holder?.owner;
}

export async function dispose() {
  await using client = new Client();
  await using lock = await client.tryAcquire("jobs");
  await using locks = await client.acquireAll(["a", "b"]);
  return [lock?.token, locks[0]?.token];
}

export function listen<Name extends keyof ClientEvents>(client: Client, name: Name, listener: (detail: ClientEvents[Name]) => void) {
  client.on(name, listener).once(name, listener).off(name, listener).removeListener(name, listener);
  client.addListener("lost", ({ reason }) => reason).prependListener("active", ({ node }) => node.length);
  client.prependOnceListener("connect", ({ address }) => address.length).removeAllListeners("lost").removeAllListeners();
  client.setMaxListeners(client.getMaxListeners() + client.listenerCount("lost") + client.eventNames().length);
  for (const each of client.listeners("lost")) client.off("lost", each);
  for (const each of client.rawListeners("lost")) client.off("lost", each);
  client.on("newListener", (added) => added).on("error", (error) => error).once(Symbol(), () => {});
  client.emit("active", { node: "n1" });
  // @ts-expect-error: no such event
  client.addListener("lots", () => {});
  // @ts-expect-error: that is not what the event has
  client.on("lost", (detail: string) => detail);
}

export class Logged extends Client {
  override on<Name extends keyof ClientEvents>(name: Name, listener: (detail: ClientEvents[Name]) => void): this {
    return super.on(name, listener);
  }
}

export const eventName = (name: Parameters<Client["on"]>[0]): keyof ClientEvents => name;
