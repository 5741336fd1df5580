// Node runs only two DNS lookups at a time, and cannot cancel one. If each dial of a slow name had its own, they would delay
// all other names. So the clients of a process share the pending lookup of a name.

import dns from "node:dns";

/** @type {Map<string, Promise<{ address: string, family: number }[]>>} */
const pending = new Map();

/**
 * A replacement for dns.lookup.
 *
 * @param {string} host
 * @param {{ all?: boolean, family?: number }} options
 * @param {(error: Error | null, ...found: any[]) => void} done
 */
export function sharedLookup(host, options, done) {
  const key = `${host} ${options.family ?? 0}`;
  let lookup = pending.get(key);
  if (!lookup) {
    lookup = new Promise((resolve, reject) => {
      dns.lookup(host, { ...options, all: true }, (error, found) => (error ? reject(error) : resolve(found)));
    }).finally(() => pending.delete(key));
    pending.set(key, lookup);
  }
  lookup.then((found) => (options.all ? done(null, found) : done(null, found[0]?.address, found[0]?.family)), done);
}
