// The IDs that tell a node of the cluster from another server at its address.

/**
 * @typedef {object} Identity
 * @property {string} [node] its name
 * @property {string} [cluster] as last reported; absent or empty = not stated
 * @property {string} [instance] identifies the process
 * @property {boolean} [active] according to the welcome
 * @property {string[]} [peers] each as NAME or NAME#INSTANCE
 */

/**
 * @param {import("./wire.js").Reply} welcome
 * @returns {Identity}
 */
export function identityOf({ node, cluster, http = "", role, peers }) {
  return { node, cluster, instance: /#([^#]+)$/.exec(http)?.[1], active: role === "A", peers: peers ? peers.split(" ") : [] };
}

/**
 * Whether two nodes belong to two clusters. Different IDs alone do not show that: they can differ within a priority cluster.
 *
 * @param {Identity} a
 * @param {Identity} b
 */
export function areSeparate(a, b) {
  if (!a.cluster || !b.cluster || a.cluster === b.cluster) return false;
  if (a.instance && a.instance === b.instance) return false;
  return !hasPeer(a, b) && !hasPeer(b, a);
}

/**
 * @param {Identity} identity
 * @param {Identity} other
 */
function hasPeer({ peers = [] }, { node = "", instance = "" }) {
  return peers.includes(node) || peers.includes(`${node}#${instance}`);
}

/**
 * Whether `found` is the known process, or another of its cluster.
 *
 * @param {Identity} known
 * @param {Identity} found
 */
export function matches({ cluster, instance }, found) {
  return (!!cluster && found.cluster === cluster) || (!!instance && found.instance === instance);
}

/**
 * Why a redirect from `source` must not lead to `target`, or "" if it may. A node that is still starting has no ID yet, and
 * may turn out to be in another cluster.
 *
 * @param {Identity} source
 * @param {Identity} target
 */
export function redirectRefusal(source, target) {
  if (source.cluster && !target.cluster && !target.active) return "it is not active and states no cluster ID";
  if (source.cluster && !target.cluster) return "it states no cluster ID, so it is a standalone node or still starting";
  if (!source.cluster || !target.cluster || source.cluster === target.cluster) return "";
  return `it belongs to another cluster: its cluster ID is ${target.cluster}, and the redirecting node's is ${source.cluster}`;
}
