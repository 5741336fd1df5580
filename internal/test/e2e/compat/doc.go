// Package compat tests this tree against every release whose commit is listed in tools/released,
// oldest first: the public Go, Java and TypeScript APIs, the description of the HTTP API,
// stored data, rolling upgrades, and the clients of each version with the servers of the other.
// The releases are built from the git history, so the tests
// need a full clone, and for the clients Python, Node, tsc, a JDK and Maven. The builds stay in
// holdfast-compat in the user's cache directory, which is safe to delete.
//
// Rolling upgrades, rollbacks and secret rotations use the first and the last release, and with
// -all-mixed, as in make soak, those in between too.
//
// The package also follows the manual's procedures for operating a cluster, some of which need a release.
//
// testdata has a directory for each release, with one program per client that uses the API added in
// that release, and others for its test kits and starter.
// These programs represent users' code: add new ones for a new release, and never
// adapt them to a change.
package compat
