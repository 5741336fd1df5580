// Programs that use the client in a process of their own.

import { execFile } from "node:child_process";
import { cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

export const ROOT = fileURLToPath(new URL("../../..", import.meta.url));

/** The options of a test that needs these environment variables. */
export function needs(...names) {
  const missing = names.filter((name) => !process.env[name]);
  return { skip: missing.length > 0 && `${missing.join(" and ")} is not set: see tools/setup.sh` };
}

/** A path in the node_modules of TEST_JS_TOOLS. */
export const tool = (path) => join(process.env.TEST_JS_TOOLS, "node_modules", path);

/** A directory with `files` and the installed client, which is removed when test `t` ends. */
export class Project {
  constructor(t, files = {}) {
    this.path = mkdtempSync(join(tmpdir(), "holdfast-project-"));
    t.after(() => rmSync(this.path, { recursive: true }));
    for (const name of ["src", "index.cjs", "index.d.ts", "index.d.cts", "testing.cjs", "testing.d.ts", "testing.d.cts", "package.json"]) {
      cpSync(join(ROOT, "clients/js", name), join(this.path, "node_modules/holdfast", name), { recursive: true });
    }
    this.write({ "package.json": `{ "dependencies": { "holdfast": "*" } }`, ...files });
  }

  /** Installs a program as the server's package, in a directory of the project. */
  addServer(program, directory = "") {
    const bin = join(this.path, directory, `node_modules/holdfastd-${process.platform}-${process.arch}/bin`);
    mkdirSync(bin, { recursive: true });
    symlinkSync(program, join(bin, "holdfastd"));
  }

  write(files) {
    for (const [name, text] of Object.entries(files)) writeFileSync(join(this.path, name), text);
  }

  /** Resolves with the standard output of a command, or rejects with all of its output. */
  run([program, ...args], variables = {}) {
    const env = { ...process.env, NODE_TEST_CONTEXT: undefined, NO_COLOR: "1", DO_NOT_TRACK: "1", DENO_NO_UPDATE_CHECK: "1", ...variables };
    return new Promise((resolve, reject) => {
      execFile(program, args, { cwd: this.path, env, timeout: 60_000 }, (error, stdout) => {
        if (error) reject(new Error(`${error.message}\n${stdout}`));
        else resolve(stdout.trim());
      });
    });
  }
}
