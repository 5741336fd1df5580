package connenv

import (
	"errors"
	"strings"
)

// ErrBehindTunnel explains why the auth token is not sent to a loopback address that a node reports.
var ErrBehindTunnel = errors.New("as the node was reached through another port, so its loopback addresses may lead to another program here")

// NativeListener returns the address of the native listener among the words of a welcome's HTTP field,
// or "" if there is none.
func NativeListener(reported []string) string {
	for _, word := range reported {
		if addr, found := strings.CutPrefix(word, "tcp://"); found {
			return addr
		}
	}
	return ""
}
