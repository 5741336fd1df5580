// Starts holdfastd for the tests: the one that HOLDFASTD names, by default bin/holdfastd of this repository.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { request } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";

const SERVER = process.env.HOLDFASTD ?? fileURLToPath(new URL("../../../bin/holdfastd", import.meta.url));

/** How long anything may take: machines that run tests may stand still for seconds. */
const PATIENCE_MS = 30_000;

const STATE = mkdtempSync(join(tmpdir(), "holdfast-state-"));
process.on("exit", () => rmSync(STATE, { recursive: true, force: true }));

/** A process that runs, or has run, with these settings. */
export class Node {
  #settings;
  #process;
  #log = [];

  constructor(settings = {}) {
    this.address = "127.0.0.1:0";
    this.http = "127.0.0.1:0";
    this.#settings = { XDG_STATE_HOME: mkdtempSync(join(STATE, "node-")), ...settings };
  }

  /** Resolves when it listens. */
  async start() {
    const env = { HOLDFAST_NATIVE_ADDR: this.address, HOLDFAST_HTTP_ADDR: this.http, ...this.#settings };
    this.#process = spawn(SERVER, { env, stdio: ["ignore", "ignore", "pipe"] });
    const log = (this.#log = []);
    const lines = createInterface({ input: this.#process.stderr });
    await new Promise((resolve, reject) => {
      lines.on("line", (line) => {
        log.push(line);
        const started = /msg=started .*\bnative=(\S+) http=(\S+)/.exec(line);
        if (!started) return;
        [, this.address, this.http] = started;
        resolve();
      });
      lines.on("close", () => reject(new Error(`holdfastd did not start:\n${log.join("\n")}`)));
      this.#process.on("error", reject);
    });
    return this;
  }

  /** @param {NodeJS.Signals} name */
  signal(name) {
    this.#process.kill(name);
  }

  /** Resolves once the process has stopped: for a moment after the signal it may still serve. */
  async pause() {
    this.signal("SIGSTOP");
    await until("the node to stop", () => this.#state() === "T");
  }

  #state() {
    const { pid, exitCode, signalCode } = this.#process;
    return exitCode ?? signalCode ?? /\) (\S)/.exec(readFileSync(`/proc/${pid}/stat`, "utf8"))[1];
  }

  describe() {
    return `${this.address}, process state ${this.#state()}:\n${this.#log.slice(-30).join("\n")}`;
  }

  /** Ends it: in order, or with SIGKILL at once. */
  async stop(signal = "SIGTERM") {
    const { exitCode, signalCode } = this.#process;
    if (exitCode !== null || signalCode !== null) return;
    const ended = once(this.#process, "exit");
    this.signal(signal);
    await ended;
  }

  /** What it answers to a GET, or to a POST if there are fields. */
  ask(path, fields) {
    const url = new URL(path, `http://${this.http}`);
    for (const [name, value] of Object.entries(fields ?? {})) url.searchParams.set(name, value);
    const token = this.#settings.HOLDFAST_AUTH_TOKEN;
    const headers = token ? { authorization: `Bearer ${token}` } : {};
    return new Promise((resolve, reject) => {
      const asked = request(url, { method: fields ? "POST" : "GET", headers, agent: false, timeout: PATIENCE_MS }, (answer) => {
        let text = "";
        answer.setEncoding("utf8").on("data", (more) => (text += more));
        answer.on("error", reject).on("end", () => {
          if (answer.statusCode === 200) resolve(JSON.parse(text));
          else reject(new Error(`${url}: ${answer.statusCode} ${text}`));
        });
      });
      asked.on("timeout", () => asked.destroy(new Error(`${url}: no answer`))).on("error", reject).end();
    });
  }

  lock(key) {
    return this.ask(`/v1/lock?${new URLSearchParams({ key })}`);
  }

  /** Resolves once so many wait for the key. */
  async waiting(key, number) {
    await until(`${number} to wait for ${key}`, async () => (await this.lock(key)).waiters_total === number);
  }
}

/** Asks again and again: what it waits for happens in another process. */
export async function until(what, isSo) {
  for (const end = Date.now() + PATIENCE_MS; !(await isSo()); await sleep(10)) {
    if (Date.now() > end) throw new Error(`waited in vain for ${what}`);
  }
}

let hostsUsed = 0;

/** A loopback address that no other test has, so that nobody takes the ports of a node while it restarts. */
export const newHost = () => `127.${1 + ((process.pid >> 8) % 254)}.${process.pid & 0xff}.${++hostsUsed}`;

/** The settings of a cluster in which a node falls silent. */
export const NOTICES_SILENCE = { HOLDFAST_SUSPICION: "1s" };

/** Three nodes in order of priority, each with an address of its own out of a network that belongs to this process. */
export class Cluster {
  /**
   * @param {string} [raftDir] with a directory for their data, the nodes run in Raft mode
   * @param {Record<string, string>} [settings] further settings for each node
   */
  constructor(raftDir, settings) {
    const hosts = Array.from({ length: 3 }, newHost);
    this.nodes = hosts.map((host, i) => new Node({
      HOLDFAST_NODE: `n${i + 1}`,
      HOLDFAST_PEERS: hosts.map((peer, j) => `n${j + 1}=http://${peer}:7621`).join(","),
      HOLDFAST_CLUSTER_SECRET: "a-secret-for-tests",
      HOLDFAST_NATIVE_ADDR: `${host}:7620`,
      HOLDFAST_HTTP_ADDR: `${host}:7621`,
      HOLDFAST_TAKEBACK_DELAY: "200ms",
      HOLDFAST_REATTACH_GRACE: "30s", // for slow machines
      HOLDFAST_SUSPICION: "5s",
      ...(raftDir && { HOLDFAST_CLUSTER_MODE: "raft", HOLDFAST_DATA_DIR: `${raftDir}/n${i + 1}` }),
      ...settings,
    }));
  }

  async start() {
    await Promise.all(this.nodes.map((node) => node.start()));
    await this.settled();
    return this;
  }

  get addresses() {
    return this.nodes.map(({ address }) => address);
  }

  /**
   * Resolves when that node is active and so many are in step: to the last event, unless there is load. The last node, always
   * a standby, must say so too: one that stood still takes itself for the active until it hears of the next.
   */
  async settled({ active = 0, nodes = 3, load = false } = {}) {
    const name = `n${active + 1}`;
    let views;
    await until(`${name} to be active, with ${nodes} nodes in step`, async () => {
      const asked = [this.nodes[active], this.nodes[2]].map((node) => node.ask("/v1/cluster").catch(() => null));
      const [seen, other] = (views = await Promise.all(asked));
      const inStep = seen?.nodes.filter(({ alive, synced, behind }) => alive && synced && (load || !behind));
      return seen?.active?.name === name && other?.active?.name === name && inStep.length === nodes;
    }).catch((error) => {
      const processes = this.nodes.map((node) => node.describe()).join("\n");
      throw new Error(`${error.message}; the nodes last reported ${JSON.stringify(views)}\n${processes}`);
    });
  }

  async end() {
    await Promise.all(this.nodes.map((node) => node.stop("SIGKILL")));
  }
}
