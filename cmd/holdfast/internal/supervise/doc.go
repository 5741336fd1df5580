// Package supervise decides what holdfast run does from the start of its command to its own exit.
//
// It is pure: Job.Step takes an Event with the time and the state of the leases, and returns Actions.
// The caller connects those to package child and the lock client. What a platform can do is a value,
// so the tests enumerate the orders of events for Linux, macOS and Windows on any system.
//
// The guardian enforces the last Deadline by itself, so a job ends in time even if no Step runs.
// job.go has the phases, and termination.go the reasons for which the deadline ends a job.
package supervise
