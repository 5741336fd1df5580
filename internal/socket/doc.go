// Package socket sets TCP options, and reads and writes non-blocking sockets with raw
// system calls.
//
// An ordinary system call wakes the Go runtime's monitor thread (sysmon), which then polls
// every 20 µs for some milliseconds. A process that sleeps and wakes thousands of times a
// second would never let it rest. Read and Write never block, so they do not tell the runtime
// that they are system calls. A goroutine that uses them for long without a pause must call
// Watch, so that it can be preempted.
//
// Builds with the race detector use ordinary system calls and so do not test the raw ones.
package socket
