// Package access tests the promises of docs/running/security.md with real processes: who may run
// each operation, which certificates are accepted, and where secrets go.
//
// Each refusal has a control case that passes and differs from it in one thing, so that no other
// check can hide a missing one.
package access
