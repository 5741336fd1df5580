package clustercmd

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"holdfast/internal/httpapi"
)

// nativePortTimeout allows for one lost packet, which TCP sends again after a second.
const nativePortTimeout = 1500 * time.Millisecond

// findWarnings gathers the facts that the survey lacks, and fills in s.Warnings.
func (s *ClusterStatus) findWarnings(ctx context.Context, c *httpapi.Client, survey *httpapi.Survey) {
	var wg sync.WaitGroup
	wg.Go(func() { s.fetchCertificateWarnings(ctx, c, survey) })
	wg.Go(func() { s.tryNativePorts(ctx, survey.Best) })
	wg.Wait()
	cluster := observeCluster(survey)
	usesAdvertisedURLs := survey.Best.IsActive() && survey.Best.IsAtAdvertisedURL()
	for i := range s.Nodes {
		n := &cluster.Nodes[i]
		n.CertificateWarning = s.Nodes[i].CertificateWarning
		n.NativePortError = s.Nodes[i].nativePortError
		n.HTTPPortClosed = usesAdvertisedURLs && n.Alive && n.Silent && n.CertificateWarning == ""
	}
	for _, f := range cluster.Warnings() {
		s.Warnings = append(s.Warnings, sanitize(f).String())
	}
}

// fetchCertificateWarnings concurrently asks each node that has responded for its warning. After
// a bad renewal this command may refuse a node's certificate too, which is then the warning.
func (s *ClusterStatus) fetchCertificateWarnings(ctx context.Context, c *httpapi.Client, survey *httpapi.Survey) {
	var wg sync.WaitGroup
	for i := range s.Nodes {
		node := &s.Nodes[i]
		if at := survey.ViewOf(node.Name); at != nil {
			wg.Go(func() { node.CertificateWarning = c.FetchCertificateWarning(ctx, at) })
		} else if err := survey.CertificateErrorOf(&node.Member); err != nil {
			node.CertificateWarning = "this command refuses the node's certificate, and its peers may too: " + err.Error()
		}
	}
	wg.Wait()
}

// tryNativePorts concurrently connects to the native port of each standby that runs. If the active
// node's is unreachable too, this machine is no native client's, and nothing can be concluded.
func (s *ClusterStatus) tryNativePorts(ctx context.Context, active *httpapi.NodeView) {
	if len(s.Nodes) == 1 || !active.IsActive() || tryPort(ctx, active.Self().Addresses.Native) != "" {
		return
	}
	var wg sync.WaitGroup
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.Alive && n.Name != active.Name && n.Role != "stopping" && n.Addresses.Native != "" {
			wg.Go(func() { n.nativePortError = tryPort(ctx, n.Addresses.Native) })
		}
	}
	wg.Wait()
}

// tryPort returns why addr accepts no connection, or "". It sends nothing, so the auth token cannot
// reach another program that listens there.
func tryPort(ctx context.Context, addr string) string {
	dialer := net.Dialer{Timeout: nativePortTimeout}
	nc, err := dialer.DialContext(ctx, "tcp", addr)
	if err == nil {
		nc.Close()
		return ""
	}
	if op, ok := errors.AsType[*net.OpError](err); ok {
		err = op.Err // without the resolved address
	}
	return addr + ": " + err.Error()
}

// warningLines returns one line for each warning.
func (s *ClusterStatus) warningLines() (lines []string) {
	for _, warning := range s.Warnings {
		lines = append(lines, "WARNING  "+warning)
	}
	return lines
}
