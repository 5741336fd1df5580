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

	"holdfast/cmd/server/internal/config"
)

const healthTimeout = 3 * time.Second

// checkHealth asks the node that this configuration is of whether it is ready. Anything but a prompt yes is an error.
// Its certificate is not checked: it is seldom for this machine's own name for itself, and nothing secret is sent.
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
	// No proxy: what the environment says about those is for the way out.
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
	body, _ := io.ReadAll(io.LimitReader(resp.Body, 500)) // as much of the reason as there is
	return fmt.Errorf("%s: %s", resp.Status, strings.TrimSpace(string(body)))
}

// healthcheck has only two answers: what calls it knows no third.
func healthcheck(ctx context.Context, s *config.Settings, stdout, stderr io.Writer) int {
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
