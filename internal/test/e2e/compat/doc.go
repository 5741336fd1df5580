// Package compat tests this tree against every release whose commit is listed in tools/released,
// oldest first: the public Go, Java and TypeScript APIs, the description of the HTTP API,
// stored data, rolling upgrades, and the clients of each version with the servers of the other.
// The releases are built from the git history, so the tests
// need a full clone, and for the clients Python, Node, tsc, a JDK and Maven. The builds stay in
// holdfast-compat in the user's cache directory, which is safe to delete. With -short, nothing is
// built and no test runs.
//
// The gate (TEST_GATE=1) runs a part whose cost is linear in the number of releases:
//   - For every release, it checks the stored data, the Go API and the description of the HTTP API,
//     and runs the release's programs on this tree. On a single node, the release's clients and
//     server also meet this tree's, with the programs of that release and of the first.
//   - Upgrades and rollbacks use the last release, and the last with a lower cluster version.
//   - Any other test uses the last release to which it applies.
//
// Otherwise every combination runs, and the package also follows the manual's procedures for operating a
// cluster, some of which need a release.
//
// A build can starve a test on the real clock. TestJavaProgramsCompile and the comparisons of APIs start no
// server, and leave nothing to build for a later run with the same TEST_BIN_DIR, so run them first.
//
// testdata has a directory for each release, with one program per client that uses the API added in
// that release, and others for its test kits and starter.
// These programs represent users' code: add new ones for a new release, and never
// adapt them to a change.
package compat
