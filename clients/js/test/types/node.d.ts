// What the client uses of Node, so that its sources can be checked where Node's own types are not installed.

declare module "node:net" {
  import { EventEmitter } from "node:events";
  export class Socket extends EventEmitter {
    readonly connecting: boolean;
    readonly destroyed: boolean;
    readonly remoteAddress?: string;
    readonly writableLength: number;
    write(bytes: Uint8Array): boolean;
    destroy(): this;
    unref(): this;
    setNoDelay(on: boolean): this;
    setKeepAlive(on: boolean, delayMs: number): this;
  }
  export function connect(options: { host: string; port: number; autoSelectFamily?: boolean }): Socket;
  export function isIP(host: string): number;
  const net: { connect: typeof connect; isIP: typeof isIP };
  export default net;
}

declare module "node:dns" {
  type Found = { address: string; family: number }[];
  const dns: { lookup(host: string, options: { all: true }, done: (error: Error | null, found: Found) => void): void };
  export default dns;
}

declare module "node:tls" {
  import { Socket } from "node:net";
  const tls: {
    connect(options: {
      checkServerIdentity(name: string, cert: object): unknown;
    }): Socket & { getPeerCertificate(detailed: boolean): object; isSessionReused(): boolean; authorized: boolean; authorizationError: unknown };
    createSecureContext(options: object): object;
    checkServerIdentity(name: string, cert: object): Error | undefined;
  };
  export default tls;
}

declare module "node:events" {
  export class EventEmitter {
    on(name: string | symbol, listener: (detail: any) => void): this;
    once(name: string | symbol, listener: (detail: any) => void): this;
    off(name: string | symbol, listener: (detail: any) => void): this;
    addListener(name: string | symbol, listener: (detail: any) => void): this;
    prependListener(name: string | symbol, listener: (detail: any) => void): this;
    prependOnceListener(name: string | symbol, listener: (detail: any) => void): this;
    removeListener(name: string | symbol, listener: (detail: any) => void): this;
    removeAllListeners(name?: string | symbol): this;
    emit(name: string | symbol, detail: unknown): boolean;
    listeners(name: string | symbol): (() => void)[];
    rawListeners(name: string | symbol): (() => void)[];
    listenerCount(name: string | symbol): number;
    eventNames(): (string | symbol)[];
    getMaxListeners(): number;
    setMaxListeners(count: number): this;
  }
}

declare module "node:child_process" {
  import { EventEmitter } from "node:events";
  type Pipe = EventEmitter & { write(text: string): boolean; destroy(): void; unref?(): void };
  type Child = EventEmitter & { pid?: number; stdin: Pipe; stdout: Pipe; kill(): boolean; unref(): void };
  export function spawn(program: string, args: string[], options: { stdio: string[]; windowsHide: boolean }): Child;
}

declare module "node:readline" {
  export function createInterface(options: { input: object }): import("node:events").EventEmitter;
}

declare module "node:url" {
  export class URL {
    constructor(url: string);
    hostname: string;
  }
  export function fileURLToPath(url: string): string;
  export class URLSearchParams {
    constructor(fields: string | Record<string, string>);
    get(name: string): string | null;
    getAll(name: string): string[];
  }
}

declare module "node:crypto" {
  export function randomBytes(size: number): Buffer;
  export function createPrivateKey(pem: string): object;
  export class X509Certificate {
    constructor(pem: string);
    checkPrivateKey(key: object): boolean;
  }
}

declare module "node:fs" {
  export function existsSync(path: string): boolean;
  export function realpathSync(path: string): string;
  export function readFileSync(path: string): Buffer;
  export function statSync(path: string): { size: number; isFile(): boolean };
}

declare module "node:os" {
  export function hostname(): string;
}

declare module "node:path" {
  export function basename(path: string): string;
  export function dirname(path: string): string;
  export function join(...parts: string[]): string;
  export function resolve(path: string): string;
}

interface Buffer extends Uint8Array {
  subarray(begin?: number, end?: number): Buffer;
  equals(other: Uint8Array): boolean;
  copy(to: Uint8Array, at: number): number;
  write(text: string, at: number): number;
  toString(encoding?: "utf8", begin?: number, end?: number): string;
  readUInt16BE(at: number): number;
  readUInt32BE(at: number): number;
  readBigUInt64BE(at: number): bigint;
  writeUInt16BE(value: number, at: number): number;
  writeUInt32BE(value: number, at: number): number;
  writeBigUInt64BE(value: bigint, at: number): number;
}
declare const Buffer: {
  alloc(size: number): Buffer;
  allocUnsafe(size: number): Buffer;
  from(source: string | Uint8Array): Buffer;
  compare(a: Uint8Array, b: Uint8Array): number;
  concat(buffers: Uint8Array[]): Buffer;
  byteLength(text: string): number;
};

interface Timer {
  ref(): this;
  unref(): this;
}

// The global timers and clocks are left out, because test frameworks replace them: see src/runtime.js.
declare module "node:timers" {
  const timers: {
    setTimeout(callback: () => void, ms: number): Timer;
    clearTimeout(timer: Timer): void;
    setImmediate(callback: () => void): object;
    clearImmediate(handle: object): void;
  };
  export default timers;
}

declare module "node:timers/promises" {
  export const scheduler: { wait(ms: number, options: { ref: boolean; signal: AbortSignal }): Promise<void>; yield(): Promise<void> };
}

declare module "node:async_hooks" {
  export class AsyncResource {
    constructor(type: string, options: { requireManualDestroy: boolean });
    emitDestroy(): void;
    runInAsyncScope<T>(callback: () => T): T;
  }
}

declare module "node:perf_hooks" {
  export const performance: object;
}

declare module "node:util" {
  export const types: { isUint8Array(value: unknown): value is Uint8Array };
}

interface ImportMeta {
  url?: string;
}

declare const process: { arch: string; platform: string; cwd(): string; argv: string[]; env: Record<string, string | undefined>; pid: number; uptime(): number; emitWarning(warning: string, type?: string): void; versions: { bun?: string; deno?: string } };

declare class AbortSignal {
  readonly aborted: boolean;
  readonly reason: any;
  throwIfAborted(): void;
  addEventListener(name: "abort", listener: () => void): void;
  removeEventListener(name: "abort", listener: () => void): void;
}
declare class AbortController {
  readonly signal: AbortSignal;
  abort(reason?: unknown): void;
}
