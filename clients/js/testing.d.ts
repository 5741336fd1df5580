/** A real Holdfast server for tests, with node:test, Jest or Vitest. */

import type { Client, ClientOptions } from "./index.js";

/** Runs the `holdfastd` of HOLDFASTD, the server's package or PATH, in memory and on free ports, until `close` or the end of this process. */
export function startServer(): Promise<TestServer>;

export interface TestServer {
  /** The native address, for a program that creates its own client. */
  readonly address: string;

  /** Returns a new client, which reconnects quickly and is closed with the server. */
  client(options?: ClientOptions): Client;

  /** Ends the leases of the key's holders, who learn of it a moment later. Rejects if there is none. */
  expire(key: string): Promise<void>;

  /** Drops all connections, and new ones too. The server keeps its locks, and their leases go on. */
  startOutage(): Promise<void>;

  /** Accepts connections again, and waits until the clients from `client` have reconnected. Rejects after 30 s. */
  endOutage(): Promise<void>;

  /** The owner labels and fencing tokens of the key's holders, also during an outage. */
  holders(key: string): Promise<{ owner: string; token: number }[]>;

  /** Resolves once at least `count` callers wait for the key. Rejects after `timeoutMs`, by default 30 s. */
  waitQueued(key: string, count: number, options?: { timeoutMs?: number | undefined }): Promise<void>;

  /** Closes the clients and stops the server. It may be called more than once. */
  close(): Promise<void>;
}
