// Package keycmd has the commands that inspect keys, holders and queues (ls, show, why, history,
// deadlocks, hot-keys and watch), and those with which an operator changes them (force-release and
// remove-waiter).
package keycmd
