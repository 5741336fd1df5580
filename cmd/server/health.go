package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"holdfast/internal/daemon/config"
)

const healthTimeout = 3 * time.Second

// checkHealth returns an error unless the node at url promptly reports that it is ready. It does
// not verify the certificate, which seldom covers the loopback address; nothing secret is sent.
func checkHealth(ctx context.Context, url string) error {
	if strings.HasSuffix(url, ":0") {
		return errors.New("HOLDFAST_HTTP_ADDR has port 0, so the node's port is unknown")
	}
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/readyz", nil)
	if err != nil {
		return err
	}
	// Ignore the proxy variables: they are meant for outbound traffic, and this request is local.
	client := http.Client{Transport: &http.Transport{
		Proxy: nil, DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
	}}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusOK {
		return nil
	}
	body, _ := io.ReadAll(io.LimitReader(resp.Body, 500)) // best effort: the body only explains the status
	return fmt.Errorf("%s: %s", resp.Status, strings.TrimSpace(string(body)))
}

// runHealthcheck implements the healthcheck command. It returns only 0 or 1, even for an invalid
// configuration, because container runtimes accept no other exit code.
func runHealthcheck(ctx context.Context, s *config.Settings, stdout, stderr io.Writer) int {
	if !s.Valid("HOLDFAST_HTTP_ADDR", "HOLDFAST_TLS_CERT") {
		s.PrintProblems(stderr)
		return exitFailed
	}
	if err := checkHealth(ctx, s.LocalURL()); err != nil {
		fmt.Fprintf(stderr, "holdfastd healthcheck: %v\n", err)
		return exitFailed
	}
	fmt.Fprintln(stdout, "ready")
	return exitOK
}
