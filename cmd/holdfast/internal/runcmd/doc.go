// Package runcmd has the command run. It connects the Go client to package supervise, which decides
// when to signal and release, and to package child, which handles the processes.
package runcmd
