// Package machines tests Holdfast on stand-ins for machines that CI lacks: an arm64 processor, a Mac,
// and a server that loses power. "make test-machines" runs them, on Linux amd64.
package machines
