// Package harness has what tests of real processes share: it builds the programs, starts them,
// collects their logs, allocates addresses, polls, and speaks the native protocol without a client
// library.
//
// It also assigns tests to the tiers of internal/test/testrun. "make test" runs with -short and leaves
// out the tests that call Slow or Need, and the gate leaves out those that call FullTier. In the full
// tier, a test that calls AtMost runs a second time, alone.
package harness

import "time"

// Timeout limits every wait. Only a hang takes that long, even on a machine that stalls for seconds.
const Timeout = 20 * time.Second
