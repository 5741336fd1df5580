// Compares index.d.ts with what it describes.

import * as declared from "../../index.js";
import * as written from "../../src/index.js";
import { startServer } from "../../src/testing.js";
import { TRY_WITH_LOCK } from "../../src/trywithlock.js";

/** What is declared is there, and takes and returns what is declared. */
export const there: declared.Client = new written.Client();
export const fromEnv: typeof declared.Client.fromEnv = written.Client.fromEnv;
export const tryWithLock: typeof declared.tryWithLock = written.tryWithLock;
export const testing: typeof import("../../testing.js") = { startServer };

/** What is there is declared. */
export const complete: Record<keyof typeof written, unknown> = declared;
export const client: Record<Exclude<keyof written.Client, keyof Emitter | typeof TRY_WITH_LOCK>, unknown> = {} as declared.Client;
export const lock: Record<keyof written.Lock, unknown> = {} as declared.Lock;
export const error: Record<keyof written.HoldfastError, unknown> = {} as Required<declared.HoldfastError>;

type Emitter = import("node:events").EventEmitter;
