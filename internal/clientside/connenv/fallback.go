package connenv

import (
	"fmt"
	"net"
	"slices"

	"holdfast/internal/base/parse"
)

// guessedVars are variables that users may set to select a server, but that no client reads. The
// Python and JavaScript clients have the same list.
var guessedVars = []string{
	"HOLDFAST_ADDRESS", "HOLDFAST_ADDRESSES", "HOLDFAST_ENDPOINT", "HOLDFAST_ENDPOINTS", "HOLDFAST_HOST", "HOLDFAST_HOSTS",
	"HOLDFAST_NODES", "HOLDFAST_PORT", "HOLDFAST_SERVER", "HOLDFAST_SERVERS", "HOLDFAST_URI", "HOLDFAST_URL", "HOLDFAST_URLS",
	"HOLDFAST_NATIVE_ADDR", "HOLDFAST_NATIVE_ADDRS", "HOLDFAST_HTTP_ADDR",
}

// CheckFallback is for a client that is about to use DefaultAddr. It fails if a variable suggests that
// another server was meant. The error quotes no value, which may have a login.
func CheckFallback(lookupEnv func(name string) (string, bool)) error {
	const remedy = "list the nodes in " + Addrs + " (" + DefaultAddr + " for this machine)"
	for _, name := range []string{Addrs, HTTPAddrs, Addr} {
		if _, set := lookupEnv(name); set {
			return fmt.Errorf("%s is set but empty: %s", name, remedy)
		}
	}
	for _, name := range guessedVars {
		if value, _ := lookupEnv(name); parse.Trim(value) != "" && !isDefaultListener(parse.Trim(value)) {
			return fmt.Errorf("%s is set, but clients do not read it: %s", name, remedy)
		}
	}
	return nil
}

// isDefaultListener reports whether the default addresses reach a server that listens at addr. That
// is the case inside the server's container.
func isDefaultListener(addr string) bool {
	host, port, _ := net.SplitHostPort(addr)
	return slices.Contains([]string{"", "0.0.0.0", "::", "127.0.0.1", "localhost"}, host) && (port == "7620" || port == "7621")
}
