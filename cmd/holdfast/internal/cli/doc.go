// Package cli has what the commands of holdfast share: the App with its streams and global flags,
// addresses, credentials and connections, the flags of several commands, signals, exit codes, and
// the advice that is added to errors. It defines no command.
package cli
