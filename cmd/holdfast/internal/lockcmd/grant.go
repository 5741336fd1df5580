package lockcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"holdfast/client"
	"holdfast/cmd/holdfast/internal/cli"
	"holdfast/cmd/holdfast/internal/display"
	"holdfast/cmd/holdfast/internal/httpapi"
	"holdfast/wire"
)

// maxListedHolders is how many holders of a key a node looks at to answer a query.
const maxListedHolders = 1000

// grantArgs requires a key, and either a fencing token or --owner.
func grantArgs(owner *string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		switch {
		case !cmd.Flags().Changed("owner"):
			return cli.ExactArgs("KEY", "TOKEN")(cmd, args)
		case *owner == "":
			return cli.UsageError(cmd, errors.New("--owner is empty"))
		case len(args) == 2:
			return cli.UsageError(cmd, errors.New("TOKEN and --owner: give one of them"))
		}
		if err := cli.CheckOwner(*owner); err != nil {
			return cli.UsageError(cmd, fmt.Errorf("--%w", err))
		}
		return cli.ExactArgs("KEY")(cmd, args)
	}
}

// withGrant connects, and calls do with the fencing token of the grant that args and owner name. Its
// error carries an exit code.
func withGrant(ctx context.Context, a *cli.App, args []string, owner string, lease time.Duration, do func(c *client.Client, token uint64) error) (err error) {
	key, token := args[0], uint64(0)
	if owner == "" {
		token, err = cli.ParseToken(args[1])
	}
	if err = cmp.Or(err, wire.CheckKey([]byte(key))); err != nil {
		return err
	}
	c, err := a.Connect("", client.WithReconnect(cli.RetryPause))
	if err != nil {
		return err
	}
	defer c.Close()
	if err = a.AwaitReachable(ctx, c, false); err == nil && owner != "" {
		token, err = findOwnHold(ctx, c, key, owner)
	}
	if err == nil {
		err = do(c, token)
	}
	switch {
	case err == errNoHold:
		err = cli.ExitWith(cli.ExitLost, explainNoHold(ctx, a, key, owner))
	case errors.Is(err, client.ErrNotHeld) && owner != "":
		err = cli.ExitWith(cli.ExitLost, fmt.Errorf("the hold of %q with the owner %q has just ended", key, owner))
	case errors.Is(err, client.ErrNotHeld):
		err = cli.ExitWith(cli.ExitLost, fmt.Errorf("token %d does not hold %q: the lease expired, the lock was released, or the token is wrong", token, key))
	}
	return (&Flags{Lease: lease}).ExplainError(ctx, key, err)
}

var errNoHold = errors.New("no hold matches")

// findOwnHold returns the fencing token of the caller's hold with an owner label. Anyone can choose any
// label, so it asks only for the holds of its own identity. It asks once: a second lookup could find a later hold.
func findOwnHold(ctx context.Context, c *client.Client, key, owner string) (token uint64, err error) {
	state, err := c.OwnHolders(ctx, key)
	if err != nil {
		return 0, err
	}
	matches := slices.DeleteFunc(state.Holders, func(h client.Holder) bool { return h.Owner != owner })
	switch {
	case state.Total > maxListedHolders:
		return 0, fmt.Errorf("%q has %d holders, and --owner can search only %d: give the fencing token", key, state.Total, maxListedHolders)
	case len(matches) == 0:
		return 0, errNoHold
	case matches[0].Token == 0:
		return 0, fmt.Errorf("%q: the auth token lacks the lock scope", key)
	case len(matches) > 1:
		return 0, fmt.Errorf("%q has %d holds with the owner %q, so none was changed; give one of these fencing tokens instead:%s", key, len(matches), owner, listHolds(matches))
	}
	return matches[0].Token, nil
}

const adviceEndWait = "To end the wait, stop the command that waits (Ctrl-C), or have an operator run 'holdfast remove-waiter'."

// explainNoHold says why owner does not hold key. Only the HTTP port lists the queue, and only with the read scope.
func explainNoHold(ctx context.Context, a *cli.App, key, owner string) error {
	ctx, cancel := context.WithTimeout(ctx, causeLookupTimeout)
	defer cancel()
	var lock httpapi.Lock
	queueKnown := false
	if c := connectReader(ctx, a); c != nil {
		defer c.Close()
		queueKnown = c.Get(ctx, "/v1/lock", url.Values{"key": {key}, "waiters": {"1000"}}, &lock) == nil
	}
	for _, w := range lock.Waiters {
		if w.Owner == owner {
			return fmt.Errorf("%q still waits for %q, at queue position %d, so it has no hold yet\n%s", owner, key, w.Position, adviceEndWait)
		}
	}
	if !queueKnown || lock.WaitersTotal > len(lock.Waiters) {
		return fmt.Errorf("%q either still waits for %q, or has no hold of your identity there: the queue could not be searched\n%s", owner, key, adviceEndWait)
	}
	return fmt.Errorf("%q has no hold of your identity with the owner %q: the lease expired, the lock was released, or it was acquired with another auth token or owner", key, owner)
}

func listHolds(holds []client.Holder) (lines string) {
	for _, h := range holds {
		lines += fmt.Sprintf("\n  %d, held for %s", h.Token, display.FormatSeconds(h.Age.Seconds()))
		if h.Resource != "" {
			lines += ", resource " + display.Text(h.Resource)
		}
		if h.Value != "" {
			lines += " with the value " + display.Quoted(h.Value)
		}
	}
	return lines
}
