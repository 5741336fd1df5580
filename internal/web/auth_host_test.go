package web

import "testing"

func TestHostCheck(t *testing.T) {
	cfg := Config{Hosts: []string{"Own.test"}, AllowedHosts: []string{"allowed.test."}, Secrets: testClusterSecrets}
	anyHost, withAuth := cfg, cfg
	anyHost.AllowedHosts, withAuth.Auth = []string{"*", "allowed.test"}, guardWithTokens(nil)
	s, unchecked := newLoggingServer(t, cfg), []*loggingServer{newLoggingServer(t, anyHost), newLoggingServer(t, withAuth)}
	for host, known := range map[string]bool{
		"": true, "localhost:1": true, "own.test": true, "ALLOWED.test.:80": true, "192.0.2.1": true, "[::1]": true, "[::1]:80": true,
		"other.test": false, "other.test:80": false, "sub.own.test": false, "own.test.other": false, "192.0.2.1.other": false, "*": false,
	} {
		r := newRequest("GET", "/livez")
		if r.Host = host; known {
			s.expect(r, 200, "")
		} else {
			s.expect(r, 421, `unknown host \"`+host+`\"`)
		}
		for _, other := range unchecked {
			other.expect(r, 200, "")
		}
		s.expect(asForwarded(r), 200, "")
	}
}
