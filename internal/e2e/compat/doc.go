// Package compat tests this tree against the last release, whose commit is named in tools/released: the public Go API,
// stored data, and a rolling upgrade. The release is built from the git history, so the tests need a full clone.
package compat
