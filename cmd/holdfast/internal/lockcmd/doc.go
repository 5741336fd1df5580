// Package lockcmd has the commands acquire, release, extend and pool. It also has what run shares with
// acquire: the lock flags, the explanation of a long or failed wait, and the cleanup after a
// failed acquire.
package lockcmd
