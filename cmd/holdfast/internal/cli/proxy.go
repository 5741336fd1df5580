package cli

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"

	"holdfast/cmd/holdfast/internal/httpapi"
	"holdfast/internal/base/textfile"
	"holdfast/internal/clientside/connenv"
)

// Route returns the outbound proxy and the extra headers, if the user has given HTTP addresses. The
// default address and those found through a native port get neither.
func (a *App) Route(f *HTTPFlags) (route httpapi.Route, err error) {
	if err := a.checkFallback(f); err != nil {
		return route, err
	}
	native, list := a.addressLists(f)
	if native == defaultAddr && list == defaultHTTPAddr {
		list = ""
	} else if isURLList(native) {
		list = native + "," + list
	}
	if list == "" {
		if a.Conn.proxy+a.Conn.headersFile != "" {
			err = errors.New("--proxy and --headers-file work only over HTTP: give the URL of the HTTP port to --addr")
		}
		return route, err
	}
	cfg, err := a.SessionConfig("")
	if err != nil {
		return route, err
	}
	if route.HeaderBases, err = parseHTTPAddrs(list, cfg); err != nil {
		return route, err
	}
	if route.Header, err = a.loadHeaders(); err != nil {
		return route, err
	}
	if route.Proxy, err = httpapi.NewProxy(cmp.Or(a.Conn.proxy, a.trimmedEnv(connenv.Proxy)), a.trimmedEnv); err != nil {
		err = fmt.Errorf("%s: %w", settingName(a.Conn.proxy, "--proxy", connenv.Proxy), err)
	}
	return route, err
}

// settingName returns the name of a flag if it has a value, and otherwise that of its variable.
func settingName(flagValue, flag, variable string) string {
	if flagValue != "" {
		return flag
	}
	return variable
}

// readHeaders returns a function that gives the current extra headers, or nil if there are none.
func (a *App) readHeaders() (func() http.Header, error) {
	file, literal := cmp.Or(a.Conn.headersFile, a.trimmedEnv(connenv.HeadersFile)), a.trimmedEnv(connenv.Headers)
	switch {
	case file == "" && literal == "":
		return nil, nil
	case file == "":
		header, err := httpapi.ParseHeaders(literal)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", connenv.Headers, err)
		}
		return func() http.Header { return header }, nil
	case literal != "" && a.Conn.headersFile == "":
		return nil, fmt.Errorf("%s and %s are both set: unset one", connenv.Headers, connenv.HeadersFile)
	}
	header, err := connenv.Reloading(file, func(content []byte) (http.Header, error) { return httpapi.ParseHeaders(textfile.Decode(content)) })
	if err != nil {
		return nil, fmt.Errorf("%s: %w", settingName(a.Conn.headersFile, "--headers-file", connenv.HeadersFile), err)
	}
	return header, nil
}
