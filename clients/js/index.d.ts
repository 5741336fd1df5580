/**
 * The client of Holdfast, the distributed lock server. README.md shows how to use it.
 *
 * All times are in milliseconds. After an error from an acquire nothing is held, unless it had a `ticket`.
 *
 * Calls in flight and the work of `withLock`, `tryWithLock` and `lead` keep the process alive. An idle client does not, beyond a
 * pending DNS lookup or 1.5 s of a handshake.
 *
 * At the end of an `await using` block, a lost lock throws `LOST`. If the block has thrown too, you get a `SuppressedError` whose
 * `error` is the `LOST`.
 *
 * A bundler such as that of Next.js can load two copies of the package. `instanceof HoldfastError` and `tryWithLock` work
 * across copies.
 *
 * The fake timers of Jest, Vitest, Sinon and `node:test` do not affect the client, which also works in Jest's jsdom environment.
 * Those of `bun test` stop every clock, so an expired lock would count as held. Pass Sinon `toNotFake: ["nextTick"]`, because
 * Node's sockets need the real one.
 */

declare global {
  // For `await using`, and for programs whose `lib` lacks `esnext.disposable`.
  interface SymbolConstructor {
    readonly asyncDispose: unique symbol;
  }
}

/** Takes locks from one server or cluster, over connections that it keeps in the background. One is enough for a program. */
export class Client {
  /**
   * Connects in the background: `ready` waits for that.
   *
   * @param addresses the native addresses of all nodes, "host:port" each, also in one string with commas.
   * A node without peers is refused unless all of them lead to it.
   * Without them the client reads the environment, as `fromEnv` does. With them it ignores the environment.
   */
  constructor(addresses?: string | readonly string[], options?: ClientOptions);

  /**
   * Creates a client from the variables that the CLI reads: HOLDFAST_ADDRS, HOLDFAST_AUTH_TOKEN, HOLDFAST_AUTH_TOKEN_FILE
   * and HOLDFAST_TLS*. Options override them. Throws if a variable is invalid, if HOLDFAST_ADDRS is empty, or if only a
   * lookalike such as HOLDFAST_URL is set. Without any of them, the address is 127.0.0.1:7620.
   * The files of the auth token, the client certificate and its key are read again for each connection.
   */
  static fromEnv(options?: ClientOptions & { addresses?: string | readonly string[] | undefined }): Client;

  /** Takes the lock on `key`, waiting in line for it. It is extended unless `leaseMs` is set. Rejects with NOT_ACQUIRED after `waitMs`. */
  acquire(key: string, options?: AcquireOptions): Promise<Lock>;

  /** Takes the lock on `key` if it is free now; else resolves with null, as it does if the grant ended before it arrived. */
  tryAcquire(key: string, options?: Omit<AcquireOptions, "waitMs">): Promise<Lock | null>;

  /**
   * Acquires all of `keys` or none. They are acquired in sorted order, so callers cannot deadlock, and `waitMs` covers all of
   * them. After a wait, up to a third of a lease may have passed. If it fails while the server is reachable, the keys that
   * it got are released before it rejects.
   */
  acquireAll(keys: readonly string[], options?: Omit<AcquireOptions, "ticket" | "onContended" | "resource">): Promise<Locks>;

  /**
   * Releases the grant of `key` that has `token`, whichever process acquired it. Retried for `releaseRetryMs`. Rejects with
   * LOST if the token does not hold the key.
   */
  release(key: string, token: number): Promise<void>;

  /**
   * Extends the lease of the grant of `key` that has `token`, whichever process acquired it, and never shortens it. Resolves
   * with a time in ms: the lease lasts at least this long, counted from the call. Retried for `releaseRetryMs`. Rejects with
   * LOST if the token does not hold the key.
   *
   * @param leaseMs default: the server's
   */
  extend(key: string, token: number, leaseMs?: number, options?: { signal?: AbortSignal | undefined }): Promise<number>;

  /** The same as `extend`. */
  extendAtLeast(key: string, token: number, leaseMs?: number, options?: { signal?: AbortSignal | undefined }): Promise<number>;

  /**
   * Runs `work` while it holds and extends the lock on `key`, and releases it afterwards, also if `work` throws. Resolves with
   * what `work` returns; rejects with LOST if the lock ended before `work` did. Whatever may only run under the lock should end
   * with `lock.signal`, which also aborts with the signal of the options.
   *
   * If only the release fails, it still resolves: the client emits "abandoned", and the lease ends the lock. An error of `work`
   * takes precedence over a loss, but one whose `cause` is the reason of `lock.signal` is replaced by that reason. A failed
   * release emits a process warning named HoldfastWarning, and so does a loss, when it happens.
   *
   * A generator function as `work` is a TypeError. An iterator that `work` returns runs without the lock.
   */
  withLock<T>(key: string, work: (lock: Lock) => T | PromiseLike<T>): Promise<T>;
  withLock<T>(key: string, options: AcquireOptions | undefined, work: (lock: Lock) => T | PromiseLike<T>): Promise<T>;

  /**
   * Leader election: runs `work` whenever this client is the one that holds `key`, which is extended by itself, and stands
   * again after a loss. Settles as `work` does once that has ended under the lock. The signal of the options ends the
   * campaign and aborts `lock.signal`, but running work is awaited. While no node is active, it goes on with a process warning.
   */
  lead<T>(key: string, work: (lock: Lock) => T | PromiseLike<T>): Promise<T>;
  lead<T>(key: string, options: Omit<AcquireOptions, "resource"> | undefined, work: (lock: Lock) => T | PromiseLike<T>): Promise<T>;

  /**
   * Takes a resource of the pool `key` out of service until `enable`. Its holder keeps it, and waiters are told the reason. It
   * needs the scope `operate`, or `lock` for a resource that the caller holds. Retried for `releaseRetryMs`.
   */
  disable(key: string, name: string, reason: string, options?: { signal?: AbortSignal | undefined }): Promise<void>;

  /** Puts a resource back into service, if it is disabled. It needs the scope `operate`. A retry never undoes a later `disable`. */
  enable(key: string, name: string, options?: { signal?: AbortSignal | undefined }): Promise<void>;

  /** The holders of `key`, with their owners and values. It needs the scope `read`, and is retried for 10 s. */
  holders(key: string, options?: { signal?: AbortSignal | undefined }): Promise<Holders>;

  /**
   * Yields the holders of `key` now, and again when they change. It may skip states, but always reaches the latest. In
   * priority mode an earlier holder can return when a failover loses a change, or when the state of another node is merged.
   * It waits through failovers and outages, ends when the client is closed, and rejects with the reason of `signal`. It
   * needs the scope `read`.
   */
  follow(key: string, options?: { signal?: AbortSignal | undefined }): AsyncIterableIterator<Holders>;

  /** Waits until the active node is connected. */
  ready(options?: { signal?: AbortSignal | undefined }): Promise<void>;

  /** What the client is connected to, and how many locks it holds. */
  status(): ClientStatus;

  /**
   * Ends the client: calls under way are rejected with CLOSED, connections closed. Locks that are still held are lost to the
   * program, and stay with the server until their leases end: release them before.
   */
  close(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;

  /** Client is an EventEmitter of Node: listeners may be added and removed in all of its ways. */
  on<Name extends keyof Events>(name: Name, listener: Listener<Events[Name]>): this;
  on<Name extends keyof ClientEvents>(name: Name, listener: (detail: ClientEvents[Name]) => void): this;
  once<Name extends keyof Events>(name: Name, listener: Listener<Events[Name]>): this;
  once<Name extends keyof ClientEvents>(name: Name, listener: (detail: ClientEvents[Name]) => void): this;
  off<Name extends keyof Events>(name: Name, listener: Listener<Events[Name]>): this;
  off<Name extends keyof ClientEvents>(name: Name, listener: (detail: ClientEvents[Name]) => void): this;
  addListener<Name extends keyof Events>(name: Name, listener: Listener<Events[Name]>): this;
  prependListener<Name extends keyof Events>(name: Name, listener: Listener<Events[Name]>): this;
  prependOnceListener<Name extends keyof Events>(name: Name, listener: Listener<Events[Name]>): this;
  removeListener<Name extends keyof Events>(name: Name, listener: Listener<Events[Name]>): this;
  removeAllListeners(name?: string | symbol): this;
  emit(name: string | symbol, ...details: any[]): boolean;
  listeners(name: string | symbol): Listener<any>[];
  rawListeners(name: string | symbol): Listener<any>[];
  listenerCount(name: string | symbol, listener?: Function): number;
  eventNames(): (string | symbol)[];
  getMaxListeners(): number;
  setMaxListeners(count: number): this;
}

// The methods above are written out so that a program does not need the types of Node.
interface Events extends ClientEvents, Record<"error" | "newListener" | "removeListener" | symbol, any> {}
type Listener<Detail> = (detail: Detail, ...rest: any[]) => void;
export {}; // keeps those two private

/**
 * Tries to acquire `key`, runs `work` while it extends the lease, releases the lock, and resolves with what happened. It does
 * not wait unless `waitMs` is set.
 *
 * It rejects with the error of `work` unchanged, also if that is about another lock, or if this lock was lost too. If the error
 * is only this lock's LOST, or an AbortError caused by that, the outcome is "lost". It also rejects for invalid arguments,
 * refusals such as UNAUTHORIZED and MISMATCH, and if the client is closed or the signal aborts before `work` starts.
 *
 * "unavailable", every loss and a failed release each emit a process warning named HoldfastWarning.
 *
 * @param client may come from another copy of this package, but cannot be a mock
 */
export function tryWithLock<T>(client: Client, key: string, work: (lock: Lock) => T | PromiseLike<T>): Promise<TryWithLockResult<T>>;
export function tryWithLock<T>(
  client: Client,
  key: string,
  options: TryWithLockOptions | undefined,
  work: (lock: Lock) => T | PromiseLike<T>,
): Promise<TryWithLockResult<T>>;

export interface TryWithLockOptions extends Omit<AcquireOptions, "autoExtend" | "owner"> {
  /** The longest wait in the queue; Infinity for no limit. Default: 0. */
  waitMs?: number | undefined;
  /** As in `AcquireOptions`. Null counts as none, and a number becomes its string. */
  owner?: string | number | bigint | null | undefined;
  /**
   * The key stays held for this long from the grant, so that no other host repeats a scheduled job, even if the work throws or
   * the process crashes. The call does not wait for that, and the work's own release overrides it. At most `maxHoldMs` and
   * the server's maximum lease; not with `bound`. Default: 0.
   *
   * Choose most of the period, and set `maxHoldMs` in case the job hangs. Do not use it for a queue task with retries: the
   * retry would find the key busy.
   */
  holdAtLeastMs?: number | undefined;
}

/**
 * - done: the work returned under the lock, even if the release then failed
 * - busy: the work has not run, because a node responded that it did not grant the key
 * - unavailable: the work has not run, because of an outage or a server limit, or because the grant ended before it could start
 * - lost: the lock ended before the work did
 *
 * `get` returns the value of the work, or throws `error`.
 */
export type TryWithLockResult<T> =
  | { readonly outcome: "done"; readonly error: null; get(): T }
  | { readonly outcome: "busy" | "unavailable" | "lost"; readonly error: HoldfastError; get(): T };

/** A lock that was granted. */
export class Lock {
  private constructor();

  readonly key: string;

  /** The fencing token, larger for each later grant of the key. Pass it to the resource, which refuses smaller ones. */
  readonly token: number;

  /** Its number in a semaphore: the lowest from 0 that was free. Null for other locks. */
  readonly slot: number | null;

  /** All its numbers in ascending order, one for each unit of its weight. Empty if `slot` is null. */
  readonly slotNumbers: readonly number[];

  /** The resource that a pool has granted; null for other locks. Fence by key and resource together. */
  readonly resource: string | null;

  /**
   * Whether the lock is surely held, by this machine's monotonic clock. If extensions fail, the lock counts as lost a sixth of
   * the lease (at most 5 s) before that ends, so that the work can stop in time.
   */
  get held(): boolean;

  /** For how long the lock is surely held if nothing is done; 0 once it has ended. */
  get remainingMs(): number;

  /**
   * Aborts with a HoldfastError as its reason: RELEASED when a release begins, or LOST, also at `maxHoldMs` and when the client
   * is closed. In `withLock`, `tryWithLock` and `lead` it also aborts with the signal of the options, and has that one's reason.
   * The lock then stays held until the work ends.
   */
  get signal(): AbortSignal;

  /**
   * Sets the lease to `leaseMs` from now, longer or shorter. `remainingMs` may then be less than that, if an earlier, shorter
   * extension went unanswered and may yet shorten the lease.
   *
   * @param leaseMs default: the server's, and then it never shortens the lease
   */
  extend(leaseMs?: number, options?: { signal?: AbortSignal | undefined }): Promise<void>;

  /** Releases the lock after a delay, without waiting for it. */
  release(options: ReleaseOptions): Promise<void>;
  /**
   * Gives the lock back; the next in line gets it at once. Retried for `releaseRetryMs`. Rejects with LOST if the lock had
   * ended before: what was done under it may not have been covered.
   */
  release(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

/** The locks of `acquireAll`, in the order of its keys. */
export interface Locks extends ReadonlyArray<Lock> {
  /** Releases all of them after a delay, without waiting for it. */
  release(options: ReleaseOptions): Promise<void>;
  /** Releases all of them. Rejects with LOST if any had ended before. */
  release(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

/** One grant of a key. */
export interface Holder {
  readonly owner: string;
  /** What it was acquired with; empty if none. */
  readonly value: string;
  /** How many slots it holds. The client always sets it; it is optional for holders that you construct. */
  readonly weight?: number;
  /** Its lowest number in a semaphore; null if it has none. */
  readonly slot: number | null;
  /** All its numbers in ascending order; empty if it has none. Always set, like `weight`. */
  readonly slotNumbers?: readonly number[];
  /** Its resource if the key is a pool, or else null. Always set, like `weight`. */
  readonly resource?: string | null;
  /** The fencing token; null if this client may not see it. */
  readonly token: number | null;
  /** What was left of its lease when the node responded. */
  readonly remainingMs: number;
}

/** The holders of a key, oldest grant first: at most 1,000, and none if it is free. */
export interface Holders extends ReadonlyArray<Holder> {
  /** How many there are, including those that are not listed. */
  readonly total: number;
  /** The lowest `slots` that any of them asked for. */
  readonly slots: number;
  /** The sum of their weights, including those that are not listed. Always set, like a holder's `weight`. */
  readonly slotsUsed?: number;
  /** Whether they hold a shared lock. */
  readonly shared: boolean;
}

export interface AcquireOptions {
  /** After it, without an extension, the server takes the key back by itself. Default: the server's, 30,000 if it is not set there. */
  leaseMs?: number | undefined;
  /**
   * The longest wait in the queue; 0 = take it now or not at all. Default: no limit. Once a wait has reached a node, it
   * goes on through an outage, with a process warning, until its limit.
   */
  waitMs?: number | undefined;
  /**
   * Extends the lock in the background at each third of its lease, without keeping the process alive. Default: true, but
   * false if `acquire`, `tryAcquire` or `acquireAll` gets a `leaseMs`.
   */
  autoExtend?: boolean | undefined;
  /**
   * After it, an extended lock counts as lost and is not extended any more. The key is freed when the work returns or the lock
   * is released, or else with its lease. Default: no limit.
   */
  maxHoldMs?: number | undefined;
  /** A read lock: any number of shared holders, never beside an exclusive one. Default: false. */
  shared?: boolean | undefined;
  /** A semaphore: up to so many holders. All who use the key at one time must name the same number. Default: 1. */
  slots?: number | undefined;
  /** How many of the slots to take, all at once: at most `slots`, and at most 256. Default: 1. */
  weight?: number | undefined;
  /** Accepts holders that named other `slots`, and waits until neither their limits nor this one would be exceeded. Default: false. */
  resize?: boolean | undefined;
  /** Takes one resource of a pool: a name, a prefix followed by "*", or "*" for any. `lock.resource` says which. */
  resource?: string | undefined;
  /** Up to 256 bytes of text that others see with `holders` and `follow`, such as this program's address. Default: none. */
  value?: string | undefined;
  /**
   * The label shown with this lock, such as a request ID. Control characters and lone surrogates become "_", and it is
   * truncated to 255 bytes. At run time, null and numbers are accepted as in `TryWithLockOptions`. Default: the client's.
   */
  owner?: string | undefined;
  /**
   * The server frees the key when its reattach grace has passed after the connection ends, instead of at the end of the
   * lease. The lock is lost when its node has not responded for 4/5 of that grace. Default: false.
   */
  bound?: boolean | undefined;
  /** Ends the wait; the promise is rejected with its reason. Once work runs, it only aborts `lock.signal`. */
  signal?: AbortSignal | undefined;
  /** Called once if the lock ends without having been released, but not if only its release finds that out. */
  onLost?: ((error: HoldfastError) => void) | undefined;
  /**
   * Called when others wait for the key, so that a long holder can give way; not again before a promise that it returns has
   * settled. It is advice: a call may be left out, and who waited may have given up since.
   */
  onContended?: ((lock: Lock, waiters: number) => unknown) | undefined;
  /**
   * 16 random bytes that name the attempt: whoever repeats an acquire of the key with the same ticket gets the same grant, or
   * keeps the same place in line, in another process too. Default: fresh ones for each call. With `acquire` and
   * `tryAcquire` it needs `leaseMs` or `autoExtend`.
   *
   * Such a grant is never released in the background, because a later call may hold it. After a failed acquire, a loss or
   * `maxHoldMs`, the key can stay held until its lease ends.
   */
  ticket?: Uint8Array | undefined;
}

export interface ReleaseOptions {
  /**
   * The server keeps the key for this long from now, so that nobody repeats a finished job. The program may exit meanwhile,
   * unless the lock is bound. 0 or less releases at once. Default: 0, or the delay of a failed release that this one repeats.
   */
  afterMs?: number | undefined;
}

export interface ClientOptions {
  /** The label under which people see the client's locks, up to 255 bytes. Default: host/program:pid. */
  owner?: string | undefined;
  /** The secret that the nodes ask for. */
  authToken?: string | undefined;
  /**
   * TLS with the certificates that Node trusts, or the options of Node's `tls.connect`, such as `ca`, `cert` and `key`; false
   * for none. Default: TLS if there is an auth token, except to a loopback address.
   */
  tls?: boolean | object | undefined;
  /** Between two attempts to connect, give or take 20 %; the first after a random 0 to half of it. Default: 3,000. */
  reconnectMs?: number | undefined;
  /** For how long a release is retried. Default: 5,000. */
  releaseRetryMs?: number | undefined;
  /** Silence after which a connection is pinged. Default: 5,000. */
  pingIntervalMs?: number | undefined;
  /** Further silence after which a connection is given up. Default: 3,000. */
  pingTimeoutMs?: number | undefined;
  /** "configured": never connect to other addresses that nodes name, so that the auth token goes nowhere else. Default: "any". */
  follow?: "any" | "configured" | undefined;
  /** An unlimited wait goes on without an active node, even if it has never reached one. Default: false. */
  patience?: boolean | undefined;
}

export interface ClientStatus {
  /** The name of the active node; null while none is known. */
  active: string | null;
  /** How many locks this client holds. */
  held: number;
  connections: {
    address: string;
    /** The name of the node that answered there last. */
    node: string | null;
    state: "connected" | "standby" | "disconnected";
    /** Requests that are not answered yet. */
    pending: number;
    /** Why there is no connection. */
    error: Error | null;
  }[];
}

export interface ClientEvents {
  connect: { address: string; node: string };
  disconnect: { address: string; node: string; error: Error };
  /** Another node is the active. */
  active: { node: string };
  /**
   * A lock was lost. It is not emitted if only the release finds that out. A loss is also a process warning, unless the
   * program releases the lock itself, and has a listener or `onLost`.
   */
  lost: HoldfastError;
  /** A lock that nobody wants any more could not be given back: its lease will end it. */
  abandoned: Error;
  /** The target of a redirect failed or was refused. */
  warning: HoldfastError;
}

/**
 * Every error that the client reports by itself; wrong arguments are a TypeError or RangeError with INVALID_ARGUMENT.
 * `instanceof HoldfastError` also matches the errors of another copy of this package.
 */
export class HoldfastError extends Error {
  /** For mocks. */
  constructor(
    code: HoldfastError["code"],
    message: string,
    details?: Pick<HoldfastError, "key" | "token" | "reason" | "serverCode" | "cause">,
  );

  /**
   * - NOT_ACQUIRED: the key was not granted in time; `cause` is set if that was due to an outage, or to a grant that ended early
   * - LOST: the lock ended without its owner's release; `reason` says why
   * - RELEASED: the lock was released before
   * - NO_ACTIVE: no node that serves could be reached; the message lists them
   * - UNAUTHORIZED: the auth token is missing or wrong, or does not allow this key
   * - MISMATCH: the key is in use with other slots, or in another mode; a pool is a mode
   * - UPGRADE_NEEDED: some nodes are too old for this client or for the request; the message names them
   * - SERVER: another refusal by a node, with its `serverCode`
   * - CLOSED: the client was closed
   */
  readonly code:
    | "NOT_ACQUIRED" | "LOST" | "RELEASED" | "NO_ACTIVE" | "UNAUTHORIZED" | "MISMATCH" | "UPGRADE_NEEDED" | "SERVER" | "CLOSED";
  readonly key?: string;
  readonly token?: number;
  /** Why the lock was lost. */
  readonly reason?: "expired" | "forced" | "superseded" | "denied" | "disconnected" | "max-hold" | "closed";
  /** The error code of the protocol, where a node answered with one. */
  readonly serverCode?: number;
  readonly cause?: unknown;
}
