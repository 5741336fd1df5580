package main

import (
	"encoding/hex"
	"errors"
	"fmt"
	"net/url"
	"strconv"

	"github.com/spf13/cobra"

	"holdfast/internal/httpapi"
)

func newRemoveWaiterCmd(a *app) *cobra.Command {
	var f operatorFlags
	var reason, ticket string
	var position int
	cmd := &cobra.Command{
		Use:   "remove-waiter KEY --reason WHY",
		Short: "Remove a waiter from a lock's queue",
		Long: `Remove a waiter from the queue for KEY. Its request ends as not granted.

If there are several, select one by --position or --ticket, as listed by
'holdfast show'. The command asks for confirmation and removes the waiter that
it showed, even if the queue has moved.

Exit codes: 0 removed; 76 no longer waiting; 69 no active node; 125 not
confirmed, no server, or refused (needs the operate scope).`,
		Example: `  holdfast remove-waiter nightly-report --position 2 --reason "started twice"`,
		Args:    exactArgs("KEY"), ValidArgsFunction: a.completeKeys(&f.http),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkReason(cmd, reason); err != nil {
				return err
			}
			if position < 0 || (position > 0 && ticket != "") {
				return usageError(cmd, errors.New("--position: from 1 on, and not beside --ticket"))
			}
			if ticket != "" {
				t, err := parseTicket(ticket)
				if err != nil {
					return usageError(cmd, err)
				}
				ticket = hex.EncodeToString(t[:])
			}
			return a.runRemoveWaiter(cmd, &f, args[0], reason, func(l *httpapi.Lock) (*httpapi.Waiter, error) { return pickWaiter(l, position, ticket) })
		},
	}
	f.register(cmd)
	cmd.Flags().StringVar(&reason, "reason", "", "`why`; it is kept in the node's log (required)")
	cmd.Flags().IntVar(&position, "position", 0, "the waiter's `position` in the queue, 1 = next")
	cmd.Flags().StringVar(&ticket, "ticket", "", "the waiter's ticket")
	return cmd
}

func (a *app) runRemoveWaiter(cmd *cobra.Command, f *operatorFlags, key, reason string, pick func(*httpapi.Lock) (*httpapi.Waiter, error)) error {
	c, err := a.newAPIClient(&f.http, findActiveTimeout)
	if err != nil {
		return err
	}
	defer c.Close()
	var lock httpapi.Lock
	if err := c.Get(cmd.Context(), "/v1/lock", url.Values{"key": {key}, "waiters": {strconv.Itoa(maxPageSize)}}, &lock); err != nil {
		return explainHTTPError(err)
	}
	waiter, err := pick(&lock)
	if err != nil {
		return err
	}
	if waiter.Position > 0 {
		fmt.Fprintf(a.stderr, "%s at %s has waited for %s for %s; it is number %d of %d in the queue.\n",
			displayOwner(waiter.Owner), displayText(waiter.Remote), displayText(key), formatSeconds(waiter.WaitingFor), waiter.Position, lock.WaitersTotal)
	}
	if err := a.confirm(f, "Remove it?"); err != nil {
		return err
	}
	err = c.Post(cmd.Context(), "/v1/admin/remove-waiter", map[string]any{"key": key, "ticket": waiter.Ticket, "reason": reason}, nil)
	var refused *httpapi.Problem
	switch {
	case errors.As(err, &refused) && refused.Code == "no-such-ticket":
		return exitWith(exitLost, fmt.Errorf("%s does not wait for %s any more: it has left, or got it", displayOwner(waiter.Owner), displayText(key)))
	case err != nil:
		return explainHTTPError(err)
	case f.output == outputJSON:
		return writeJSON(a.stdout, map[string]any{"status": "removed", "key": key, "ticket": waiter.Ticket, "owner": waiter.Owner})
	}
	_, err = fmt.Fprintf(a.stdout, "%s does not wait for %s any more\n", displayOwner(waiter.Owner), displayText(key))
	return err
}

// pickWaiter returns the waiter with the given queue position or ticket or, if neither is given,
// the only waiter.
func pickWaiter(l *httpapi.Lock, position int, ticket string) (*httpapi.Waiter, error) {
	if l.WaitersTotal == 0 {
		return nil, exitWith(exitLost, fmt.Errorf("nobody waits for %s", displayText(l.Key)))
	}
	if position == 0 && ticket == "" && l.WaitersTotal > 1 {
		return nil, fmt.Errorf("%d wait for %s: name one by --position or --ticket, as 'holdfast show' lists them", l.WaitersTotal, displayText(l.Key))
	}
	for i := range l.Waiters {
		w := &l.Waiters[i]
		switch {
		case (position > 0 && w.Position != position) || (ticket != "" && w.Ticket != ticket):
		case w.Ticket == "":
			return nil, fmt.Errorf("the ticket of %s is not known: either its client sent none, and it leaves when its connection ends, or your auth token may not see it and lacks the scope operate", displayOwner(w.Owner))
		default:
			return w, nil
		}
	}
	if ticket != "" && l.WaitersTotal > len(l.Waiters) {
		return &httpapi.Waiter{Owner: "ticket " + ticket, Ticket: ticket}, nil // it may be one of the waiters beyond the listed ones
	}
	return nil, exitWith(exitLost, fmt.Errorf("no such waiter among the first %d for %s: look again with 'holdfast show'", len(l.Waiters), displayText(l.Key)))
}
