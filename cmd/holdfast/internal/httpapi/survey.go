package httpapi

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"holdfast/internal/base/membership"
	"holdfast/internal/clientside/connenv"
	"holdfast/internal/clientside/lookup"
)

// Survey holds the cluster views of all nodes that responded.
type Survey struct {
	Best     *NodeView // the active node's view or, without one, the most up-to-date node's
	Failures []error   // errors of the addresses that were tried first or are unusable, except for nodes known to be down

	// Separate has the nodes at the configured addresses if one of them has no peers, and not every address
	// has led to it.
	Separate []*NodeView

	views           []*NodeView
	configured      []*NodeView       // one for each process at a configured address; names need not be unique
	certificateErrs map[url.URL]error // why the certificate at an address was refused
	timeout         time.Duration     // of each round of requests
	active          *NodeView         // the first active node that responded
	activeDelay     time.Duration     // how long that took
}

// downGrace is how long a survey waits for the nodes that the active one reports as down, plus twice that node's own
// delay. They are still asked, because one that is only cut off from its peers may be active too.
const downGrace = 500 * time.Millisecond

// maxViewAge is how old a view may be at the end of a survey. It is below the default failure-detection
// timeout, and above downGrace.
const maxViewAge = 750 * time.Millisecond

// ViewOf returns the view of the named node, or nil if it did not respond.
func (s *Survey) ViewOf(name string) *NodeView {
	for _, nv := range s.views {
		if nv.Name == name {
			return nv
		}
	}
	return nil
}

// CertificateErrorOf returns why the certificate at an address of node was refused, or nil.
func (s *Survey) CertificateErrorOf(node *membership.Peer) error {
	for _, base := range baseURLs(node.Addresses) {
		if err := s.certificateErrs[base]; err != nil {
			return err
		}
	}
	return nil
}

// isUnusable reports whether err is due to an address or the client's settings, and not to the node.
func isUnusable(err error) bool {
	return isOtherCluster(err) || errors.Is(err, errClearTextElsewhere) || errors.Is(err, connenv.ErrBehindTunnel)
}

// Explain adds to err the failures at unusable addresses.
func (s *Survey) Explain(err error) error {
	for _, failure := range s.Failures {
		if isUnusable(failure) {
			err = fmt.Errorf("%w; %v", err, failure)
		}
	}
	return err
}

// Survey queries the configured addresses, and then the other nodes that their views list: through
// an address that has responded, in case it forwards, and then at their own.
func (c *Client) Survey(ctx context.Context) (*Survey, error) {
	return c.SurveyWithin(ctx, viewTimeout)
}

// SurveyWithin is Survey with a shorter timeout for each node's response.
func (c *Client) SurveyWithin(ctx context.Context, timeout time.Duration) (*Survey, error) {
	s := &Survey{timeout: timeout, certificateErrs: map[url.URL]error{}}
	failed := s.fetchViews(ctx, c, c.basesInOrder())
	s.retryDistant(ctx, c, failed)
	if len(s.views) == 0 {
		noActive := &NoActiveError{}
		for _, base := range c.basesInOrder() {
			if refused, ok := errors.AsType[*Problem](failed[base]); ok {
				return nil, refused
			}
			noActive.Errs = append(noActive.Errs, failed[base])
		}
		return nil, noActive
	}
	mayBeSeveral := len(s.configured) > 1 || len(failed) > 0 || c.cfg.Incomplete
	if mayBeSeveral && slices.ContainsFunc(s.configured, (*NodeView).HasNoPeers) {
		s.Separate = s.configured
	}
	s.fetchForwardedViews(ctx, c, s.views[0])
	for base, err := range s.fetchViews(ctx, c, s.untriedAddresses(failed)) {
		if isUnusable(err) {
			failed[base] = err
		}
	}
	if err := s.refresh(ctx, c, failed); err != nil {
		return nil, err
	}
	for _, nv := range s.views {
		if s.Best == nil || nv.isMoreAuthoritativeThan(s.Best) {
			s.Best = nv
		}
	}
	for _, base := range slices.SortedFunc(maps.Keys(failed), func(a, b url.URL) int { return strings.Compare(a.String(), b.String()) }) {
		if !s.Best.reportsDown(base) {
			s.Failures = append(s.Failures, failed[base])
		}
	}
	return s, nil
}

// retryDistant asks again at the addresses that did not respond in time, if the others have shown that
// the limit was far too short for this cluster.
func (s *Survey) retryDistant(ctx context.Context, c *Client, failed map[url.URL]error) {
	if c.AtDistance(s.timeout) < s.timeout*3/2 {
		return
	}
	late := slices.DeleteFunc(c.basesInOrder(), func(base url.URL) bool {
		return !errors.Is(failed[base], errNoAnswer) || (s.active != nil && s.active.reportsDown(base))
	})
	for _, base := range late {
		delete(failed, base)
	}
	maps.Copy(failed, s.fetchViews(ctx, c, late))
}

// refresh replaces the views that are outdated, as after the wait for a hung node. A node that no longer
// responds is dropped, and the wait for it may outdate the others once more.
func (s *Survey) refresh(ctx context.Context, c *Client, failed map[url.URL]error) error {
	for hasDropped := true; hasDropped; {
		old := s.views
		found, errs := s.fetchOutdated(ctx, c)
		s.views = nil
		for i, nv := range found {
			if errs[i] != nil {
				failed[old[i].Base] = errs[i]
			} else if s.ViewOf(nv.Name) == nil {
				s.views = append(s.views, nv)
			}
		}
		if len(s.views) == 0 {
			return &NoActiveError{Errs: errs}
		}
		hasDropped = len(s.views) < len(old)
	}
	return nil
}

// fetchOutdated returns the views, with a new one or an error for each that is outdated.
func (s *Survey) fetchOutdated(ctx context.Context, c *Client) ([]*NodeView, []error) {
	ctx, cancel := lookup.WithTimeout(ctx, c.AtDistance(s.timeout))
	defer cancel()
	found, errs := slices.Clone(s.views), make([]error, len(s.views))
	var wg sync.WaitGroup
	for i, nv := range s.views {
		if time.Since(nv.receivedAt) > maxViewAge {
			wg.Go(func() { found[i], errs[i] = c.fetchViewOf(ctx, nv.Base, nv.Name) })
		}
	}
	wg.Wait()
	return found, errs
}

// fetchViews concurrently adds the views of the nodes at bases, and returns the errors by address.
func (s *Survey) fetchViews(ctx context.Context, c *Client, bases []url.URL) map[url.URL]error {
	ctx, cancel := lookup.WithTimeout(ctx, c.AtDistance(s.timeout))
	defer cancel()
	found, errs := make([]*NodeView, len(bases)), make([]error, len(bases))
	began, finished := time.Now(), make(chan int)
	for i, base := range bases {
		go func() {
			found[i], errs[i] = c.FetchView(ctx, base)
			finished <- i
		}()
	}
	for pending := slices.Clone(bases); len(pending) > 0; {
		if s.active != nil && s.active.reportsDown(pending...) {
			grace := time.AfterFunc(c.AtDistance(downGrace)+2*s.activeDelay-time.Since(began), cancel)
			defer grace.Stop()
		}
		i := <-finished
		at := slices.Index(pending, bases[i])
		pending = slices.Delete(pending, at, at+1)
		if errs[i] == nil {
			s.noteActive(found[i], time.Since(began))
		}
	}
	failed := map[url.URL]error{}
	for i, base := range bases {
		if refused, ok := errors.AsType[*tls.CertificateVerificationError](errs[i]); ok {
			s.certificateErrs[base] = refused.Err
		}
		if errs[i] != nil {
			failed[base] = errs[i]
			continue
		}
		if s.ViewOf(found[i].Name) == nil {
			s.views = append(s.views, found[i])
		}
		if c.isConfigured(base) && !slices.ContainsFunc(s.configured, found[i].isSameProcess) {
			s.configured = append(s.configured, found[i])
		}
	}
	return failed
}

// noteActive records nv if it is the first active node that has responded.
func (s *Survey) noteActive(nv *NodeView, delay time.Duration) {
	if s.active == nil && nv.IsActive() {
		s.active, s.activeDelay = nv, delay
	}
}

// fetchForwardedViews concurrently asks via for the missing views of the nodes that it reports alive.
func (s *Survey) fetchForwardedViews(ctx context.Context, c *Client, via *NodeView) {
	ctx, cancel := lookup.WithTimeout(ctx, c.AtDistance(s.timeout))
	defer cancel()
	found := make([]*NodeView, len(via.View.Nodes))
	began := time.Now()
	var wg sync.WaitGroup
	for i, node := range via.View.Nodes {
		if node.Alive && s.ViewOf(node.Name) == nil {
			wg.Go(func() { found[i], _ = c.fetchViewOf(ctx, via.Base, node.Name) }) // on failure, its own address is tried
		}
	}
	wg.Wait()
	for _, nv := range found {
		if nv != nil && s.ViewOf(nv.Name) == nil {
			s.views = append(s.views, nv)
			s.noteActive(nv, time.Since(began))
		}
	}
}

// untriedAddresses returns one untried address for each node that has not responded yet.
func (s *Survey) untriedAddresses(failed map[url.URL]error) (bases []url.URL) {
	seen := map[string]bool{}
	for _, nv := range s.views {
		for _, node := range nv.View.Nodes {
			if seen[node.Name] || s.ViewOf(node.Name) != nil {
				continue
			}
			for _, base := range baseURLs(node.Addresses) {
				if failed[base] == nil && !seen[node.Name] {
					seen[node.Name] = true
					bases = append(bases, base)
				}
			}
		}
	}
	return bases
}

// reportsDown reports whether all bases are addresses of nodes that are down according to v.
func (v *NodeView) reportsDown(bases ...url.URL) bool {
	var down []url.URL
	for _, node := range v.View.Nodes {
		if !node.Alive {
			down = append(down, baseURLs(node.Addresses)...)
		}
	}
	return !slices.ContainsFunc(bases, func(base url.URL) bool { return !slices.Contains(down, base) })
}

func (v *NodeView) isMoreAuthoritativeThan(other *NodeView) bool {
	if v.IsActive() != other.IsActive() {
		return v.IsActive()
	}
	a, b := v.Self(), other.Self()
	return a.Epoch > b.Epoch || (a.Epoch == b.Epoch && a.Seq > b.Seq)
}

// HasNoPeers reports whether the node is the only one that it knows.
func (v *NodeView) HasNoPeers() bool { return len(v.View.Nodes) == 1 }

// isSameProcess tells nodes of one name apart by their epochs, which follow the clock.
func (v *NodeView) isSameProcess(other *NodeView) bool {
	return v.Name == other.Name && v.Self().Epoch == other.Self().Epoch
}

// Self returns what the node reports about itself.
func (v *NodeView) Self() (self membership.Peer) {
	for _, node := range v.View.Nodes {
		if node.Self {
			self = node
		}
	}
	return self
}
