package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"holdfast/cmd/holdfast/internal/session"
	"holdfast/wire"
)

const pingTimeout = 2 * time.Second

// pingResult is the result of pinging one address. Round-trip times are in microseconds.
type pingResult struct {
	Addr     string  `json:"addr"`
	Node     string  `json:"node,omitempty"`
	Role     string  `json:"role,omitempty"`
	Software string  `json:"software,omitempty"`
	Active   string  `json:"active,omitempty"` // native address of the active node, as this node knows it
	Sent     int     `json:"sent"`
	Answered int     `json:"answered"`
	Min      float64 `json:"min_us"`
	Avg      float64 `json:"avg_us"`
	Max      float64 `json:"max_us"`
	Error    string  `json:"error,omitempty"`

	err        error
	roundTrips []float64 // in microseconds
}

func newPingCmd(a *app) *cobra.Command {
	var count int
	var interval time.Duration
	var output outputFormat
	cmd := &cobra.Command{
		Use:   "ping",
		Short: "Show each node's role and round-trip time",
		Long: `Connect to each address and print the node's name, role and version, and the
round-trip times of --count pings.

Exit codes: 0 all responded; 1 a node is unreachable; 125 usage.`,
		Example: `  holdfast ping
  holdfast ping --addr 10.0.0.1,10.0.0.2,10.0.0.3 -c 10 -o json`,
		Args: exactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := cmp.Or(checkAtLeast("count", count, 1), checkAtLeast("interval", interval, 0)); err != nil {
				return usageError(cmd, err)
			}
			t, err := a.resolveTarget("")
			if err != nil {
				return err
			}
			results := append(pingAll(cmd.Context(), t, count, interval), t.undiscovered...)
			if output == outputJSON {
				err = writeJSON(a.stdout, results)
			} else {
				err = writePings(a.stdout, results)
			}
			if err != nil {
				return err
			}
			return a.reportPingFailures(cmd.Context(), results)
		},
	}
	flags := cmd.Flags()
	flags.IntVarP(&count, "count", "c", 3, "pings for each address")
	flags.DurationVarP(&interval, "interval", "i", 200*time.Millisecond, "time between pings")
	output.register(cmd)
	a.conn.http.register(cmd)
	return cmd
}

// reportPingFailures prints a line for each address that failed, with each hint once, and returns an
// exit error if any address failed.
func (a *app) reportPingFailures(ctx context.Context, results []*pingResult) error {
	responded := slices.ContainsFunc(results, func(r *pingResult) bool { return r.Node != "" })
	code := exitOK
	var hints []string
	for _, r := range results {
		if r.err == nil {
			continue
		}
		err := r.err
		code = exitProblemFound
		hint := strings.TrimSpace(strings.TrimPrefix(withAdvice(r.err).Error(), r.err.Error()))
		if hint != "" && !slices.Contains(hints, hint) && (hint != adviceNoServer || !responded) {
			hints, err = append(hints, hint), withAdvice(err)
		}
		a.reportError(fmt.Errorf("%s: %w", r.Addr, err))
	}
	if code == exitOK {
		return nil
	}
	if responded && !slices.ContainsFunc(results, func(r *pingResult) bool { return r.Role == wire.RoleActive.String() }) {
		if reason := a.outageReason(ctx); reason != "" {
			a.reportError(errors.New(reason))
		}
	}
	return exitWith(code, nil)
}

// pingAll pings all addresses concurrently, so that a dead node does not delay the others.
func pingAll(ctx context.Context, t *connTarget, count int, interval time.Duration) []*pingResult {
	results := make([]*pingResult, len(t.addrs))
	var wg sync.WaitGroup
	for i, addr := range t.addrs {
		wg.Go(func() {
			r := &pingResult{Addr: addr}
			if r.err = r.ping(ctx, t.session, count, interval); r.err != nil {
				r.Error = r.err.Error()
			}
			r.computeStats()
			results[i] = r
		})
	}
	wg.Wait()
	return results
}

func (r *pingResult) ping(ctx context.Context, cfg session.Config, count int, interval time.Duration) error {
	c, err := session.Dial(ctx, r.Addr, cfg)
	if err != nil {
		return err
	}
	defer c.Close()
	w := &c.Welcome
	r.Node = w.Node
	r.Role = w.Role.String()
	r.Software = w.Software
	r.Active = w.Active
	for r.Sent < count {
		if r.Sent > 0 {
			select {
			case <-time.After(interval):
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		r.Sent++
		rtt, err := pingOnce(ctx, c, uint32(r.Sent))
		if err != nil {
			return fmt.Errorf("ping %d: %w", r.Sent, err)
		}
		r.roundTrips = append(r.roundTrips, float64(rtt.Nanoseconds())/1e3)
	}
	return nil
}

func pingOnce(ctx context.Context, c *session.Conn, id uint32) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	defer c.InterruptOnDone(ctx)()
	start := time.Now()
	c.Queue(&wire.Request{Op: wire.OpPing, ID: id})
	var reply wire.Reply
	for {
		if err := c.Next(&reply); err != nil {
			return 0, err
		}
		if reply.Op == wire.OpPing && reply.ID == id {
			return time.Since(start), nil
		}
	}
}

func (r *pingResult) computeStats() {
	r.Answered = len(r.roundTrips)
	if r.Answered == 0 {
		return
	}
	r.Min = r.roundTrips[0]
	var total float64
	for _, t := range r.roundTrips {
		r.Min = min(r.Min, t)
		r.Max = max(r.Max, t)
		total = total + t
	}
	r.Avg = total / float64(r.Answered)
}

func writePings(w io.Writer, results []*pingResult) error {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "ADDRESS\tNODE\tROLE\tSOFTWARE\tANSWERED\tMIN\tAVG\tMAX")
	for _, r := range results {
		if r.Node == "" {
			fmt.Fprintf(table, "%s\t-\tunreachable\t-\t0/%d\t-\t-\t-\n", r.Addr, r.Sent)
			continue
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%d/%d\t%s\t%s\t%s\n", r.Addr, displayText(r.Node), displayOrDash(r.Role), displayOrDash(r.Software),
			r.Answered, r.Sent, formatMicros(r.Min), formatMicros(r.Avg), formatMicros(r.Max))
	}
	return table.Flush()
}

// formatMicros formats a duration in microseconds with about three digits, or as a dash if it is 0.
func formatMicros(us float64) string {
	switch {
	case us == 0:
		return "-"
	case us < 1e3:
		return fmt.Sprintf("%.0fµs", us)
	case us < 1e6:
		return fmt.Sprintf("%.1fms", us/1e3)
	}
	return fmt.Sprintf("%.2fs", us/1e6)
}
