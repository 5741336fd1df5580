package lockcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"holdfast/client"
	"holdfast/cmd/holdfast/internal/cli"
	"holdfast/cmd/holdfast/internal/display"
)

// maxListedHolders is how many holders of a key a node looks at to answer a query.
const maxListedHolders = 1000

// releaseByOwner releases the caller's hold with an owner label. Anyone can choose any label, so it
// asks only for the holds of its own identity. It asks once: a second lookup could find a later hold.
func releaseByOwner(ctx context.Context, c *client.Client, key, owner string) error {
	state, err := c.OwnHolders(ctx, key)
	if err != nil {
		return err
	}
	matches := slices.DeleteFunc(state.Holders, func(h client.Holder) bool { return h.Owner != owner })
	switch {
	case state.Total > maxListedHolders:
		return fmt.Errorf("%q has %d holders, and --owner can search only %d: give the fencing token", key, state.Total, maxListedHolders)
	case len(matches) == 0:
		return cli.ExitWith(cli.ExitLost, fmt.Errorf("%q has no hold of your identity with the owner %q: the lease expired, the lock was released, or it was acquired with another auth token or owner", key, owner))
	case matches[0].Token == 0:
		return fmt.Errorf("release %q: the auth token lacks the lock scope", key)
	case len(matches) > 1:
		return fmt.Errorf("%q has %d holds with the owner %q, so none was released; give one of these fencing tokens instead:%s", key, len(matches), owner, listHolds(matches))
	}
	err = c.Release(ctx, key, matches[0].Token)
	if errors.Is(err, client.ErrNotHeld) {
		return cli.ExitWith(cli.ExitLost, fmt.Errorf("the hold of %q with the owner %q has just ended", key, owner))
	}
	return err
}

func listHolds(holds []client.Holder) (lines string) {
	for _, h := range holds {
		lines += fmt.Sprintf("\n  %d, held for %s", h.Token, display.FormatSeconds(h.Age.Seconds()))
		if h.Value != "" {
			lines += " with the value " + display.Quoted(h.Value)
		}
	}
	return lines
}
