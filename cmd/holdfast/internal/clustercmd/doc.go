// Package clustercmd has the commands that concern nodes rather than keys: status, ping, member,
// handoff and token.
package clustercmd
