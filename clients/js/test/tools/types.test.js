// index.d.ts under the current TypeScript, with the settings that `tsc --init` writes.

import { readFileSync } from "node:fs";
import { test } from "node:test";
import { needs, Project, tool } from "../project.js";

const read = (name) => readFileSync(new URL(`../types/${name}`, import.meta.url), "utf8").replace("../../index.js", "holdfast");

const WITH_NODE = `
  import { EventEmitter, on, once } from "node:events";
  import { Client } from "holdfast";
  const client = new Client();
  export const emitters: [EventEmitter, NodeJS.EventEmitter] = [client, client];
  export const complete: Record<Extract<keyof EventEmitter, string>, unknown> = client;
  await once(client, "lost");
  on(client, "active", { signal: (await client.acquire("jobs", { ticket: Buffer.alloc(16) })).signal });`;

// verbatimModuleSyntax allows only this form of import in CommonJS.
const COMMONJS = `
  import holdfast = require("holdfast");
  const options: holdfast.ClientOptions = { owner: undefined };
  new holdfast.Client(undefined, options).removeListener("lost", (error) => error instanceof holdfast.HoldfastError);`;

for (const withNode of [false, true]) {
  test(`the types accept working code; with the types of Node: ${withNode}`, needs("TEST_JS_TOOLS"), async (t) => {
    const files = { "current.mts": read("current.ts"), "usage.mts": read("usage.ts"), "required.cts": COMMONJS };
    if (withNode) files["node.mts"] = WITH_NODE;
    const project = new Project(t, files);
    const tsc = [process.execPath, tool("typescript/bin/tsc")];
    await project.run([...tsc, "--init"]);
    const compilerOptions = { skipLibCheck: false, ...(withNode && { lib: ["esnext"], types: ["node"], typeRoots: [tool("@types")] }) };
    project.write({ "check.json": JSON.stringify({ extends: "./tsconfig.json", compilerOptions, files: Object.keys(files) }) });
    await project.run([...tsc, "--noEmit", "--project", "check.json"]);
  });
}
