package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"holdfast/client"
	"holdfast/cmd/holdfast/internal/session"
	"holdfast/internal/errno"
	"holdfast/wire"
)

// findActiveTimeout is how long HTTP commands look for an active node.
const findActiveTimeout = 5 * time.Second

func newReleaseCmd(a *app) *cobra.Command {
	var format scriptFormat
	cmd := &cobra.Command{
		Use:   "release KEY TOKEN",
		Short: "Release a lock",
		Long: `Release the lock on KEY that was granted with TOKEN. This works from any process
on any machine. If no server responds, it is retried for 5 seconds.

Exit codes: 0 released; 76 TOKEN does not hold KEY (expired, already released,
or wrong); 125 no server, or refused.`,
		Example: `  T=$(holdfast acquire deploy) && ./deploy.sh; holdfast release deploy "$T"`,
		Args:    exactArgs("KEY", "TOKEN"),
		RunE: func(cmd *cobra.Command, args []string) error {
			err := a.withGrant(cmd.Context(), args, 0, func(c *client.Client, token uint64) error {
				return c.Release(cmd.Context(), args[0], token)
			})
			if err != nil {
				return err
			}
			return writeReleased(a.stdout, format, args[0])
		},
	}
	format.register(cmd)
	a.conn.http.register(cmd)
	return cmd
}

// writeReleased prints the result of a release. In text format it prints nothing, like rm.
func writeReleased(w io.Writer, format scriptFormat, key string) error {
	switch format {
	case formatJSON:
		return writeJSON(w, map[string]any{"status": "released", "key": key})
	case formatEnv:
		_, err := fmt.Fprintf(w, "unset %s %s\n", envKey, envFencingToken)
		return err
	}
	return nil
}

func newExtendCmd(a *app) *cobra.Command {
	var format scriptFormat
	var lease time.Duration
	var keepLonger bool
	cmd := &cobra.Command{
		Use:   "extend KEY TOKEN",
		Short: "Lengthen or shorten a lease",
		Long: `Set the lease of the lock on KEY that was granted with TOKEN, counted from now,
and print it.

With --at-least, a lease that already lasts longer is kept. Use it whenever you
do not mean to shorten: without it, a request that the network delays can cut
short a later extension. It fails on a server that is too old to support it.

Exit codes: 0 extended; 76 TOKEN does not hold KEY; 125 no server, or refused
(such as a lease above the server's maximum).`,
		Example: `  holdfast extend deploy "$T" --lease 10m --at-least`,
		Args:    exactArgs("KEY", "TOKEN"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkLease(cmd, lease); err != nil {
				return err
			}
			var granted time.Duration
			err := a.withGrant(cmd.Context(), args, lease, func(c *client.Client, token uint64) (err error) {
				extend := c.Extend
				if keepLonger {
					extend = c.ExtendAtLeast
				}
				granted, err = extend(cmd.Context(), args[0], token, lease)
				return err
			})
			if errors.Is(err, errors.ErrUnsupported) {
				return fmt.Errorf("%w\n%s", err, adviceAtLeast)
			}
			if err != nil {
				return err
			}
			return writeExtended(a.stdout, format, args, granted)
		},
	}
	cmd.Flags().DurationVar(&lease, "lease", 0, "new lease, from now (default the server's, normally 30s)")
	cmd.Flags().BoolVar(&keepLonger, "at-least", false, "never shorten the lease")
	format.register(cmd)
	a.conn.http.register(cmd)
	return cmd
}

func writeExtended(w io.Writer, format scriptFormat, args []string, lease time.Duration) (err error) {
	switch format {
	case formatJSON:
		return writeJSON(w, map[string]any{"status": "extended", "key": args[0], "lease": lease.Seconds()})
	case formatEnv:
		err = writeEnv(w, args[0], args[1])
	default:
		_, err = fmt.Fprintln(w, lease)
	}
	return err
}

// withGrant parses the key and fencing token in args, connects, and calls do. Its error carries an
// exit code.
func (a *app) withGrant(ctx context.Context, args []string, lease time.Duration, do func(c *client.Client, token uint64) error) error {
	token, err := parseToken(args[1])
	if err = cmp.Or(err, wire.CheckKey([]byte(args[0]))); err != nil {
		return err
	}
	c, err := a.connect("", client.WithReconnect(retryPause))
	if err != nil {
		return err
	}
	defer c.Close()
	if err = a.awaitReachable(ctx, c, false); err == nil {
		err = do(c, token)
	}
	if errors.Is(err, client.ErrNotHeld) {
		return exitWith(exitLost, fmt.Errorf("token %d does not hold %q: the lease expired, the lock was released, or the token is wrong", token, args[0]))
	}
	return (&lockFlags{lease: lease}).explainError(ctx, args[0], err)
}

// withAdvice appends a hint on how to fix an error from package session.
func withAdvice(err error) error {
	var refused *session.ServerError
	switch {
	case errors.As(err, &refused) && refused.Code == wire.CodeUnauthenticated:
		return needsTokenError{err}
	case errors.As(err, &refused) && refused.Code == wire.CodeNotAllowed:
		return adviseOnDenial(err)
	case errno.Is(err, syscall.ECONNREFUSED):
		return fmt.Errorf("%w\n%s", err, adviceNoServer)
	}
	return err
}

// adviseOnDenial appends a hint to a "not allowed" error. Only its text tells the cases apart.
func adviseOnDenial(err error) error {
	if strings.Contains(err.Error(), textOtherIdentity) {
		return fmt.Errorf("%w\n%s", err, adviceIdentity)
	}
	return fmt.Errorf("%w\n%s", err, adviceScope)
}

const (
	adviceAuth     = "Name the auth token's file with --auth-token-file or " + envAuthTokenFile + ", or set " + envAuthToken + "."
	adviceScope    = "This needs an auth token with that scope and key prefix: 'holdfast token' creates one."
	adviceMismatch = "Concurrent users of a key must agree on --slots and --shared. --resize changes the size of a busy semaphore."
	adviceAtLeast  = "Upgrade the server, or omit --at-least and give the same --lease each time."
	adviceIdentity = "Use the auth token that acquired it, or another with the same name."
	adviceNoServer = "Check the address (the native port is 7620 by default). In a cluster another node may be active: list all nodes in --addr or " + envAddrs + "."
)
