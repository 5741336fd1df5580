// The codec of the native protocol, version 1 (docs/internals/protocol.md): buffers in, buffers out, nothing that waits.

/** Flags of an acquire. */
export const TRY = 1;
export const RETRY = 2;
export const SHARED = 4;
export const BOUND = 8;
export const CONTENDED = 16;
export const RESIZE = 32;
export const VALUE = 64;
export const WEIGHT = 128;

/** A flag of a request for holders: answer only with a state that survives a failover. */
export const FOLLOW = 1;

/** The flag of the ping that answers a challenge. */
export const ECHO = 1;

/** Options of an extension and a release. */
export const AT_LEAST = 1; // never shorten the lease
export const CONDITIONAL = 2; // release only if no other request was told of the grant
export const FINAL = 8; // the end of this lease counts as a release
export const FIND_ONLY = 1n; // as the attempt of a repeat: it never makes a new grant, however late it arrives
export const LAST_ATTEMPT = 2n ** 64n - 1n; // likewise, for a ticket that is given up: every numbered request with it is late from then on
export const UNUSED = 32; // an option beside LAST_ATTEMPT: no caller has received a grant of the ticket, so a merge may end one
export const LIST_NODES = 4; // of a hello: push the cluster's nodes, now and when they change
export const ANSWERS_CHALLENGES = 16; // of a hello: the node may hold back an acquire or a grant until a ping with ECHO shows that the client is still there
export const EPOCHS = 64; // of a hello: name the epoch in replies about a bound lock that is older than the Raft leader
export const DETAILS = 128; // of a hello: add text for error messages to "not granted" and to redirects

/** Features in a welcome. */
export const BASELINE = 1 | 4 | 8 | 16 | 32; // OPTIONS, HOLDERS, WEIGHTS, OWNERS and POOLS; a node without them is refused
export const FEATURE_LOSSLESS = 2; // no failover or restart undoes an answered release

export const VERSION = 1;

/** The id of a hello: two line ends, for which an HTTP server waits. Who has the wrong port gets an answer at once. */
export const HELLO_ID = 0x0d0a0d0a;
export const MAX_KEY_BYTES = 1024;
export const MAX_OWNER_BYTES = 255;
export const MAX_VALUE_BYTES = 256;
export const MAX_WEIGHT = 256;
export const MAX_RESOURCE_BYTES = 128;
export const MAX_REASON_BYTES = 256;
export const TICKET_BYTES = 16;

const HEADER_BYTES = 12;
const MAX_LENGTH = 8192; // of what follows the length field
const MAX_HOLDERS = 1000; // in one answer
const NO_SLOT = 0xffff;
const NO_TICKET = Buffer.alloc(TICKET_BYTES);

/**
 * A request. Which fields count depends on `op`; those left out are zero.
 *
 * @typedef {object} Request
 * @property {"H" | "A" | "R" | "E" | "C" | "P" | "Q" | "D" | "U"} op
 * @property {string} [key]
 * @property {number} [flags]
 * @property {number} [leaseMs]
 * @property {number} [waitMs]
 * @property {number} [slots]
 * @property {Uint8Array} [ticket]
 * @property {string} [value]
 * @property {number} [weight] sent only with WEIGHT
 * @property {bigint} [attempt] sent only with RETRY
 * @property {bigint} [epoch] sent only with an attempt
 * @property {string} [resource] of an acquire: the pattern; of a disable or an enable: the name
 * @property {string} [disabledFor] of a disable: the reason
 * @property {bigint} [after]
 * @property {bigint} [token]
 * @property {number} [options]
 * @property {boolean} [named] never sent: the ticket of the lock is its user's
 * @property {boolean} [repeated] never sent: the acquire was granted, and then sent again to confirm that
 * @property {number} [target]
 * @property {number} [version]
 * @property {string | Uint8Array} [auth]
 * @property {string} [owner]
 * @property {string} [software]
 */

/**
 * A reply or, with an empty status, a push. It has the fields of its op and status.
 *
 * @typedef {object} Reply
 * @property {string} op
 * @property {string} status
 * @property {number} id
 * @property {string} key
 * @property {bigint} [token]
 * @property {number} [leaseMs]
 * @property {number | null} [slot]
 * @property {number[]} [moreSlots] of a grant with a weight above 1: its numbers after `slot`
 * @property {bigint} [epoch] of a grant or an extension: what the holder has yet to confirm
 * @property {string} [resource] of a grant from a pool; of "not granted": a match, if all are disabled
 * @property {string} [disabledFor] of "not granted": the reason of that resource
 * @property {bigint} [cursor]
 * @property {number} [total]
 * @property {number} [slots]
 * @property {number} [used] the sum of the holders' weights, if it differs from `total`
 * @property {boolean} [shared]
 * @property {{ token: bigint, leaseMs: number, slot: number | null, owner: string, value: string, moreSlots?: number[], resource?: string }[]} [holders]
 * @property {string} [reason]
 * @property {number} [waiters]
 * @property {string} [nodes] the cluster, as NAME=HOST:PORT#INSTANCE separated by spaces
 * @property {string} [cluster] of a nodes push and a welcome: the cluster's ID
 * @property {string} [peers] of a welcome: NAME or NAME#INSTANCE, separated by spaces
 * @property {number} [code]
 * @property {string} [message]
 * @property {string} [detail] of "not granted": a holder's label; of a redirect: why no node serves
 * @property {string} [address]
 * @property {string} [node]
 * @property {boolean} [inDoubt] of a redirect: the request may still take effect
 * @property {boolean} [replaced] of a withdrawn acquire: another request used its ticket, which is still queued
 * @property {number} [version]
 * @property {string} [role]
 * @property {string} [active]
 * @property {number} [maxKey]
 * @property {number} [defaultLeaseMs]
 * @property {number} [maxLeaseMs]
 * @property {string} [software]
 * @property {string} [activeNode]
 * @property {string} [http]
 * @property {number} [features]
 * @property {number} [graceMs]
 */

/**
 * The frame of a request whose arguments are in order: options.js sees to that.
 *
 * @param {Request} request
 * @param {number} id
 * @param {bigint} [attemptNumber] default: the request's
 * @returns {Buffer}
 */
export function encodeRequest(request, id, attemptNumber = request.attempt) {
  switch (request.op) {
    case "A": {
      const value = (request.flags ?? 0) & VALUE ? Buffer.from(request.value ?? "") : null;
      const attempt = (request.flags ?? 0) & RETRY ? attemptNumber : 0n;
      const epoch = attempt && request.epoch;
      const tail = epoch ? 9 : attempt && request.options ? 1 : 0; // options and epoch
      const weighted = (request.flags ?? 0) & WEIGHT;
      const valueEnd = value ? 28 + value.length : 26;
      const attemptAt = valueEnd + (weighted ? 2 : 0);
      const ownerAt = attemptAt + 17; // after attempt, options and epoch
      const owner = request.owner || request.resource ? encodeTexts(request.owner ?? "", ...(request.resource ? [request.resource] : [])) : null;
      const size = owner ? ownerAt + owner.length : attemptAt + (attempt ? 8 : 0) + tail;
      const frame = newFrame(request, id, size);
      const at = frame.length - size;
      frame.writeUInt32BE(request.leaseMs ?? 0, at);
      frame.writeUInt32BE(request.waitMs ?? 0, at + 4);
      frame.writeUInt16BE(request.slots ?? 0, at + 8);
      frame.set(request.ticket ?? NO_TICKET, at + 10);
      value?.copy(frame, frame.writeUInt16BE(value.length, at + 26));
      if (weighted) frame.writeUInt16BE(request.weight ?? 0, at + valueEnd);
      if (owner) frame.fill(0, at + attemptAt);
      if (attempt) frame.writeBigUInt64BE(attempt, at + attemptAt);
      if (tail) frame[at + attemptAt + 8] = request.options ?? 0;
      if (epoch) frame.writeBigUInt64BE(epoch, at + attemptAt + 9);
      owner?.copy(frame, at + ownerAt);
      return frame;
    }
    case "Q": {
      const frame = newFrame(request, id, 12);
      frame.writeUInt32BE(request.waitMs ?? 0, frame.writeBigUInt64BE(request.after ?? 0n, frame.length - 12));
      return frame;
    }
    case "R":
    case "E": {
      const size = (request.op === "E" ? 12 : 8) + (request.options ? 1 : 0);
      const frame = newFrame(request, id, size);
      let at = frame.writeBigUInt64BE(request.token ?? 0n, frame.length - size);
      if (request.op === "E") at = frame.writeUInt32BE(request.leaseMs ?? 0, at);
      if (request.options) frame[at] = request.options;
      return frame;
    }
    case "D":
    case "U": {
      const texts = encodeTexts(request.resource ?? "", ...(request.op === "D" ? [request.disabledFor ?? ""] : []));
      const size = texts.length + (request.op === "U" ? 8 : 0);
      const frame = newFrame(request, id, size);
      texts.copy(frame, frame.length - size);
      if (request.op === "U") frame.writeBigUInt64BE(request.token ?? 0n, frame.length - 8);
      return frame;
    }
    case "C": {
      const frame = newFrame(request, id, 4);
      frame.writeUInt32BE(request.target ?? 0, frame.length - 4);
      return frame;
    }
    case "P":
      return newFrame(request, id, 0);
    case "H":
      return encodeHello(request, id);
  }
}

/**
 * @param {Request} request
 * @param {number} id
 */
function encodeHello(request, id) {
  const texts = [request.auth ?? "", request.owner ?? "", request.software ?? ""].map((text) => Buffer.from(text));
  const size = texts.reduce((sum, text) => sum + 2 + text.length, request.options ? 3 : 2);
  const frame = newFrame(request, id, size);
  let at = frame.writeUInt16BE(request.version ?? VERSION, frame.length - size);
  for (const text of texts) {
    at = frame.writeUInt16BE(text.length, at);
    at += text.copy(frame, at);
  }
  if (request.options) frame[at] = request.options;
  return frame;
}

/**
 * @param {...string} texts
 * @returns {Buffer} each as a str
 */
function encodeTexts(...texts) {
  const bytes = Buffer.allocUnsafe(texts.reduce((sum, text) => sum + 2 + Buffer.byteLength(text), 0));
  let at = 0;
  for (const text of texts) at = bytes.writeUInt16BE(bytes.write(text, at + 2), at) + Buffer.byteLength(text);
  return bytes;
}

/**
 * A frame with header and key, and room for its fields at the end.
 *
 * @param {Request} request
 * @param {number} id
 * @param {number} fieldBytes
 */
function newFrame({ op, flags = 0, key = "" }, id, fieldBytes) {
  const keyBytes = Buffer.byteLength(key);
  const frame = Buffer.allocUnsafe(HEADER_BYTES + keyBytes + fieldBytes);
  frame.writeUInt32BE(frame.length - 4, 0);
  frame[4] = op.charCodeAt(0);
  frame[5] = flags;
  frame.writeUInt16BE(keyBytes, 6);
  frame.writeUInt32BE(id, 8);
  frame.write(key, HEADER_BYTES);
  return frame;
}

/** Bytes that no server sends: the connection they came on is of no use any more. */
export class ProtocolError extends Error {}

/** Makes replies of what a socket delivers, in whatever pieces. */
export class ReplyReader {
  #bytes = Buffer.alloc(0);
  #at = 0;

  /** @param {Buffer} chunk is kept */
  push(chunk) {
    this.#bytes = this.#at === this.#bytes.length ? chunk : Buffer.concat([this.#bytes.subarray(this.#at), chunk]);
    this.#at = 0;
  }

  /**
   * The next reply, or null until more bytes have come.
   *
   * @returns {Reply | null}
   * @throws {ProtocolError}
   */
  next() {
    const bytes = this.#bytes;
    const left = bytes.length - this.#at;
    if (left < 4) return null;
    const length = bytes.readUInt32BE(this.#at);
    if (length < HEADER_BYTES - 4 || length > MAX_LENGTH) {
      throw new ProtocolError(
        `frame length ${length}: is this a native port of Holdfast, with TLS on both sides or on neither?`,
      );
    }
    if (left < 4 + length) return null;
    const frame = bytes.subarray(this.#at, this.#at + 4 + length);
    this.#at += frame.length;
    return decodeReply(frame);
  }
}

/** @param {Buffer} frame */
function decodeReply(frame) {
  const keyBytes = frame.readUInt16BE(6);
  if (keyBytes > MAX_KEY_BYTES || keyBytes > frame.length - HEADER_BYTES) {
    throw new ProtocolError(`key of ${keyBytes} bytes in a frame of ${frame.length}`);
  }
  const end = HEADER_BYTES + keyBytes;
  /** @type {Reply} */
  const reply = {
    op: String.fromCharCode(frame[4]),
    status: frame[5] === 0 ? "" : String.fromCharCode(frame[5]),
    id: frame.readUInt32BE(8),
    key: decodeKey(frame, end),
  };
  const decode = reply.status === "X" ? decodeError : DECODERS[reply.op + reply.status];
  if (decode) {
    decode(reply, new Fields(frame, end));
  } else if (reply.status !== "") {
    throw new ProtocolError(`status ${reply.status} in an answer to ${reply.op}`);
  }
  return reply; // a push of a later version has no fields that we know
}

/**
 * @param {Buffer} frame
 * @param {number} end of the key
 */
function decodeKey(frame, end) {
  const key = frame.toString("utf8", HEADER_BYTES, end);
  if (CONTROLS.test(key) || (key.includes("\uFFFD") && !Buffer.from(key).equals(frame.subarray(HEADER_BYTES, end)))) {
    throw new ProtocolError("a key that is not UTF-8, or has control characters");
  }
  return key;
}

/** The characters that keys and owners must not have. */
// eslint-disable-next-line no-control-regex
export const CONTROLS = /[\u0000-\u001F\u007F]/;

/** Reads the fields of a frame one after the other. */
class Fields {
  /**
   * @param {Buffer} frame
   * @param {number} at
   */
  constructor(frame, at) {
    this.frame = frame;
    this.at = at;
  }

  /** @param {number} bytes */
  #take(bytes) {
    const at = this.at;
    this.at += bytes;
    if (this.at > this.frame.length) throw new ProtocolError("a frame ends within its fields");
    return at;
  }

  /** @param {number} bytes */
  has(bytes) {
    return this.at + bytes <= this.frame.length;
  }

  hasText() {
    return this.has(2) && this.has(2 + this.frame.readUInt16BE(this.at));
  }

  letter() {
    return String.fromCharCode(this.frame[this.#take(1)]);
  }

  u16() {
    return this.frame.readUInt16BE(this.#take(2));
  }

  u32() {
    return this.frame.readUInt32BE(this.#take(4));
  }

  u64() {
    return this.frame.readBigUInt64BE(this.#take(8));
  }

  slot() {
    const slot = this.u16();
    return slot === NO_SLOT ? null : slot;
  }

  /** A str that holds further fields. */
  nested() {
    const bytes = this.u16();
    const at = this.#take(bytes);
    return new Fields(this.frame.subarray(at, at + bytes), 0);
  }

  text() {
    const bytes = this.u16();
    const at = this.#take(bytes);
    return this.frame.toString("utf8", at, at + bytes);
  }
}

/** @type {(reply: Reply, fields: Fields) => void} */
const decodeError = (reply, fields) => {
  reply.code = fields.u16();
  reply.message = fields.text();
};

/** @type {(reply: Reply, fields: Fields) => void} */
const decodeMoved = (reply, fields) => {
  reply.address = fields.text();
  reply.node = fields.text();
  if (fields.frame[fields.at] === 1) reply.inDoubt = true;
  fields.at++;
  if (fields.hasText()) reply.detail = fields.text();
};

/** @type {(reply: Reply, fields: Fields) => void} */
const decodeHolders = (reply, fields) => {
  reply.cursor = fields.u64();
  reply.total = fields.u32();
  reply.slots = fields.u16();
  reply.shared = fields.letter() !== "\0";
  reply.holders = [];
  for (const records = fields.nested(); records.has(1); ) {
    const record = records.nested();
    const holder = { token: record.u64(), leaseMs: record.u32(), slot: record.slot(), owner: record.text(), value: record.text() };
    if (record.has(8)) {
      record.u64(); // the grant's age
      decodeMoreSlots(holder, record);
    }
    reply.holders.push(holder);
  }
  if (fields.has(2)) reply.used = fields.u16();
};

/**
 * Reads the optional list of a grant's further slot numbers, or its resource after an empty list. Other trailing bytes are ignored.
 *
 * @param {{ slot?: number | null, moreSlots?: number[], resource?: string }} grant
 * @param {Fields} fields
 */
function decodeMoreSlots(grant, fields) {
  if (!fields.hasText()) return;
  const list = fields.nested();
  if (!list.has(1) && fields.hasText()) grant.resource = fields.text();
  const numbers = [];
  while (list.has(2)) numbers.push(list.u16());
  if (numbers.length > 0 && !list.has(1)) grant.moreSlots = numbers;
}

/** @type {readonly number[]} */
const NO_SLOT_NUMBERS = Object.freeze([]);

/**
 * Returns all slot numbers of a grant or a holder, in ascending order.
 *
 * @param {{ slot?: number | null, moreSlots?: number[] }} grant
 * @returns {readonly number[]}
 */
export function slotNumbersOf({ slot = null, moreSlots = [] }) {
  return slot === null ? NO_SLOT_NUMBERS : Object.freeze([slot, ...moreSlots]);
}

/**
 * Puts the holders from the earlier frames of an answer before those of the next frame.
 *
 * @param {Reply | undefined} earlier
 * @param {Reply} reply
 * @throws {ProtocolError}
 */
export function joinHolders(earlier, reply) {
  if (!reply.cursor || (earlier && earlier.cursor !== reply.cursor)) throw new ProtocolError("holders without a cursor, or with several");
  reply.holders = [...(earlier?.holders ?? []), ...(reply.holders ?? [])];
  if (reply.holders.length > MAX_HOLDERS) throw new ProtocolError(`more than ${MAX_HOLDERS} holders in one answer`);
}

const decodeNothing = () => {};

/**
 * By op and status; a push has no status.
 *
 * @type {Record<string, (reply: Reply, fields: Fields) => void>}
 */
const DECODERS = {
  HA(reply, fields) {
    reply.version = fields.u16();
    reply.role = fields.letter();
    reply.node = fields.text();
    reply.active = fields.text();
    reply.maxKey = fields.u16();
    reply.defaultLeaseMs = fields.u32();
    reply.maxLeaseMs = fields.u32();
    reply.software = fields.text();
    reply.activeNode = fields.text();
    if (!fields.hasText()) return; // a welcome without features is decoded, so that the node is refused with a reason
    reply.http = fields.text();
    if (!fields.has(8)) return;
    reply.features = fields.u32();
    reply.graceMs = fields.u32();
    if (!fields.hasText()) return;
    reply.cluster = fields.text();
    if (fields.hasText()) reply.peers = fields.text();
  },
  AA(reply, fields) {
    reply.token = fields.u64();
    reply.leaseMs = fields.u32();
    const slot = fields.has(2) ? fields.slot() : null;
    if (slot !== null) reply.slot = slot;
    if (!fields.has(8)) return;
    const epoch = fields.u64();
    if (epoch) reply.epoch = epoch;
    decodeMoreSlots(reply, fields);
  },
  EE(reply, fields) {
    reply.leaseMs = fields.u32();
    if (fields.has(8)) reply.epoch = fields.u64();
  },
  L(reply, fields) {
    reply.token = fields.u64();
    reply.reason = fields.letter();
  },
  W(reply, fields) {
    reply.token = fields.u64();
    reply.waiters = fields.u32();
  },
  N(reply, fields) {
    reply.nodes = fields.text();
    if (fields.hasText()) reply.cluster = fields.text();
  },
  M: decodeMoved,
  AM: decodeMoved,
  RM: decodeMoved,
  EM: decodeMoved,
  QM: decodeMoved,
  DM: decodeMoved,
  UM: decodeMoved,
  QH: decodeHolders, // more frames follow
  QQ: decodeHolders,
  AT(reply, fields) {
    const [detail, resource, reason] = [0, 1, 2].map(() => (fields.hasText() ? fields.text() : undefined));
    if (detail) reply.detail = detail;
    if (resource && reason !== undefined) Object.assign(reply, { resource, disabledFor: reason });
  },
  UT(reply, fields) {
    reply.token = fields.u64();
  },
  DD: decodeNothing,
  UD: decodeNothing,
  AC(reply, fields) {
    if (fields.frame[fields.at] === 1) reply.replaced = true;
  },
  RR: decodeNothing,
  RN: decodeNothing,
  EN: decodeNothing,
  CC: decodeNothing,
  CN: decodeNothing,
  PP: decodeNothing,
};
