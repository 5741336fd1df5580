// A node that does what a test wants, where no real one would: it grants every acquire with the next token, or lets it
// wait, and releases what it is asked to. Who comes again and would not wait gets the lock that he still holds, or nothing.

import { once } from "node:events";
import { createServer } from "node:net";
import { LOSSY, pack } from "./simulated.js";

const NOWHERE = Buffer.alloc(4); // no address and no name

export class ScriptedNode {
  /** Keys and tokens. */
  released = [];
  /** Keys and tickets. */
  granted = [];
  /** The same of those who came again and would not wait. */
  withdrawn = [];
  /** It drops new connections. */
  down = false;
  /** Whoever acquires has to wait. */
  busy = false;
  /** Ids and keys. */
  waiting = [];
  /** How many requests were told to go elsewhere. */
  refused = 0;
  /** Pings alone are answered. */
  parks = false;
  pings = 0;
  /** The next grant comes with nonsense behind it, and the client hangs up. */
  raves = false;
  /** The next release takes a moment. */
  lingers = false;
  /** Status and fields that replace the next replies for "jobs"; null withholds one. */
  replies = [];
  /** Requests whose reply was withheld: the socket, and a function that replies. */
  unanswered = [];
  #name;
  #sockets = new Set();
  #server = createServer((socket) => (this.down ? socket.destroy() : this.#serve(socket)));

  constructor(name, { active }) {
    this.#name = name;
    this.active = active;
  }

  /** Resolves with its address. */
  async start() {
    this.#server.listen(0, "127.0.0.1");
    await once(this.#server, "listening");
    return `127.0.0.1:${this.#server.address().port}`;
  }

  kill() {
    this.#server.close();
    this.goDown();
  }

  /** Drops all connections, but keeps its port. */
  goDown() {
    this.down = true;
    for (const socket of this.#sockets) socket.resetAndDestroy();
  }

  /** Says that it is not the active any more, nor who is. */
  handOver() {
    this.active = false;
    const waiting = this.waiting.splice(0);
    for (const socket of this.#sockets) {
      for (const { id, key } of waiting) socket.write(frame("A", "M", id, key, NOWHERE));
      socket.write(frame("M", "\0", 0, Buffer.alloc(0), NOWHERE));
    }
  }

  #serve(socket) {
    this.#sockets.add(socket);
    let unread = Buffer.alloc(0);
    socket.on("error", () => {});
    socket.on("close", () => this.#sockets.delete(socket));
    socket.on("data", (chunk) => {
      unread = Buffer.concat([unread, chunk]);
      while (unread.length >= 4 && unread.length >= 4 + unread.readUInt32BE(0)) {
        const end = 4 + unread.readUInt32BE(0);
        const request = unread.subarray(0, end);
        unread = unread.subarray(end);
        if (this.lingers && tokenOf(request) > 0n) {
          this.lingers = false;
          setTimeout(() => socket.write(this.#answer(request)), 200);
        } else if (this.replies.length > 0 && request.includes("jobs", 12)) {
          this.#replaceReply(socket, request);
        } else {
          socket.write(this.#answer(request));
        }
      }
    });
  }

  #replaceReply(socket, request) {
    this.#answer(request);
    const op = String.fromCharCode(request[4]);
    const send = ([status, fields]) => socket.write(frame(op, status, request.readUInt32BE(8), Buffer.from("jobs"), fields));
    const reply = this.replies.shift();
    if (reply) send(reply);
    else this.unanswered.push({ socket, send });
  }

  #answer(request) {
    const op = String.fromCharCode(request[4]);
    const id = request.readUInt32BE(8);
    const key = request.subarray(12, 12 + request.readUInt16BE(6));
    if (op === "H") return frame(op, "A", id, key, this.#welcome());
    if (op === "P") this.pings++;
    else if (this.parks) return "";
    if ("ARE".includes(op) && !this.active) {
      this.refused++;
      return frame(op, "M", id, key, NOWHERE);
    }
    if (op === "A" && this.busy) {
      this.waiting.push({ id, key });
      return "";
    }
    const attempt = `${key} ${request.toString("hex", 22 + key.length, 38 + key.length)}`;
    if (op === "A" && (request[5] & 3) === 3) {
      this.withdrawn.push(attempt);
      const token = this.granted.indexOf(attempt) + 1;
      return token > 0 && !this.released.includes(`${key} ${token}`) ? grant(id, key, token) : frame(op, "T", id, key);
    }
    if (op === "A") {
      this.granted.push(attempt);
      const nonsense = this.raves ? frame("?", "?", 0, key) : Buffer.alloc(0);
      this.raves = false;
      return Buffer.concat([grant(id, key, this.granted.length), nonsense]);
    }
    const release = `${key} ${tokenOf(request)}`;
    const status = this.released.includes(release) ? "N" : op;
    if (tokenOf(request) > 0n) this.released.push(release);
    return frame(op, status, id, key);
  }

  #welcome() {
    const limits = Buffer.alloc(10);
    limits.writeUInt16BE(1024);
    limits.writeUInt32BE(30_000, 2);
    limits.writeUInt32BE(60_000, 6);
    const name = Buffer.from(`\0${String.fromCharCode(this.#name.length)}${this.#name}`);
    const features = pack([2, 0], [4, LOSSY], [4, 5000], [2, 1], [1, 99]); // after an empty `http`; then the grace and a cluster ID
    return Buffer.concat([Buffer.from([0, 1]), Buffer.from(this.active ? "A" : "S"), name, Buffer.alloc(2), limits, NOWHERE, features]);
  }
}

/** Of a release; 0: a client asks who serves. */
function tokenOf(request) {
  return request[4] === "R".charCodeAt(0) ? request.readBigUInt64BE(12 + request.readUInt16BE(6)) : 0n;
}

function grant(id, key, token) {
  const fields = Buffer.alloc(12);
  fields.writeBigUInt64BE(BigInt(token));
  fields.writeUInt32BE(30_000, 8);
  return frame("A", "A", id, key, fields);
}

function frame(op, status, id, key, fields = Buffer.alloc(0)) {
  const header = Buffer.alloc(12);
  header.writeUInt32BE(8 + key.length + fields.length);
  header.write(op + status, 4, "latin1");
  header.writeUInt16BE(key.length, 6);
  header.writeUInt32BE(id, 8);
  return Buffer.concat([header, key, fields]);
}
