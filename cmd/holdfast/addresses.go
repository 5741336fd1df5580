package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"time"

	"holdfast/cmd/holdfast/internal/discover"
	"holdfast/cmd/holdfast/internal/fanout"
	"holdfast/cmd/holdfast/internal/httpapi"
	"holdfast/cmd/holdfast/internal/session"
	"holdfast/internal/connenv"
)

// Addresses of either port are enough for every command: the nodes report the other.

const (
	// discoveryTimeout limits each connection that discovery makes.
	discoveryTimeout = 2 * time.Second
	// discoveryGrace is how long other nodes get once one has been discovered.
	discoveryGrace = 500 * time.Millisecond

	envAddr = connenv.Addr

	adviceNativePort = "This command needs the native port: set --addr or " + envAddrs
)

// lookalikes are variables that seem to select a server, but not for this program.
var lookalikes = []string{"HOLDFAST_ADDRESS", "HOLDFAST_ADDRESSES", "HOLDFAST_HOST", "HOLDFAST_PORT", "HOLDFAST_SERVER",
	"HOLDFAST_URL", "HOLDFAST_NATIVE_ADDRS", "HOLDFAST_NATIVE_ADDR", "HOLDFAST_HTTP_ADDR"}

// addressLists returns the flags if one is given, else the variables if one is set,
// else the defaults. They are never mixed, as they may name different clusters.
func (a *app) addressLists(f *httpFlags) (native, http string) {
	if a.conn.addrs != "" || f.addrs != "" {
		return a.conn.addrs, f.addrs
	}
	native, http = a.setting(envAddrs), a.setting(envHTTPAddrs)
	singular := a.setting(envAddr)
	a.warnedOfAddresses.Do(func() { a.warnOfLookalikes(native+http != "", singular != "") })
	switch {
	case native+http != "":
		return native, http
	case singular != "":
		return singular, ""
	}
	return defaultAddr, defaultHTTPAddr
}

func (a *app) warnOfLookalikes(proper, singular bool) {
	switch {
	case singular && proper:
		a.warn("%s is ignored because %s or %s is set", envAddr, envAddrs, envHTTPAddrs)
	case singular:
		a.warn("using %s, but the variable is called %s", envAddr, envAddrs)
	case !proper:
		for _, name := range lookalikes {
			if value := a.getenv(name); value != "" && !isDefaultListener(value) {
				a.warn("%s is ignored and this machine is used: set %s or %s", name, envAddrs, envHTTPAddrs)
			}
		}
	}
}

// isDefaultListener reports whether the default addresses reach a server that listens
// at addr, as they do inside its container.
func isDefaultListener(addr string) bool {
	host, port, _ := net.SplitHostPort(addr)
	return slices.Contains([]string{"", "0.0.0.0", "::", "127.0.0.1", "localhost"}, host) && (port == "7620" || port == "7621")
}

// discoverHTTP returns the HTTP ports of the nodes in a list of native addresses.
func discoverHTTP(ctx context.Context, list string, cfg session.Config) ([]*url.URL, error) {
	addrs, err := parseAddrs(list)
	if err != nil {
		return nil, err
	}
	cfg.Timeout = discoveryTimeout
	bases, errs := fanout.Each(ctx, addrs, discoveryGrace, func(ctx context.Context, addr string) (*url.URL, error) {
		return discover.HTTP(ctx, addr, cfg)
	})
	if slices.Contains(errs, nil) {
		return slices.DeleteFunc(bases, func(base *url.URL) bool { return base == nil }), nil
	}
	if err = errors.Join(errs...); errors.Is(err, discover.ErrOtherPort) {
		return nil, fmt.Errorf("%v\nThis command needs the HTTP port: set --http or %s", err, envHTTPAddrs)
	}
	return nil, withAdvice(err)
}

// discoverNative fills in t from a list of HTTP addresses. Like a lock command that
// has native addresses, it gives a server that is starting a few seconds.
func (t *target) discoverNative(list string, warn func(string, ...any)) error {
	bases, err := parseHTTPAddrs(list, t.session.TLS != nil)
	if err != nil {
		return err
	}
	cfg := t.session
	cfg.Timeout = discoveryTimeout
	for last := time.Now().Add(reachPatience); ; time.Sleep(retryPause) {
		found, errs := fanout.Each(context.Background(), bases, discoveryGrace, func(ctx context.Context, base *url.URL) (discover.Native, error) {
			return discover.NativePort(ctx, base, cfg)
		})
		err := errors.Join(errs...)
		switch refused, _ := errors.AsType[*httpapi.Problem](err); {
		case slices.Contains(errs, nil):
			t.adopt(bases, found, errs)
			if errors.Is(err, discover.ErrOtherPort) { // the active node may be among them
				warn("%v\n%s", err, adviceNativePort)
			}
			return nil
		case errors.Is(err, discover.ErrOtherPort):
			return fmt.Errorf("%v\n%s", err, adviceNativePort)
		case refused != nil && !refused.Passing() || time.Now().After(last):
			return httpFailure(err)
		}
	}
}

// adopt takes the results of a discovery in which at least one node was found.
func (t *target) adopt(bases []*url.URL, found []discover.Native, errs []error) {
	t.session.TLS = found[slices.Index(errs, nil)].TLS
	for i, base := range bases {
		if addr := found[i].Addr; addr == "" {
			t.undiscovered = append(t.undiscovered, &pingResult{Addr: base.String(), Error: errs[i].Error(), err: errs[i]})
		} else if !slices.Contains(t.addrs, addr) {
			t.addrs = append(t.addrs, addr)
		}
	}
}
