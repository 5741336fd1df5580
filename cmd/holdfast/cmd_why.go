package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"holdfast/internal/explain"
	"holdfast/internal/httpapi"
)

func newWhyCmd(a *app) *cobra.Command {
	var f viewFlags
	cmd := &cobra.Command{
		Use:   "why OWNER|KEY",
		Short: "Explain what blocks an owner or a key's queue",
		Long: `Follow OWNER's waits down to the holders that are not waiting themselves, and list
the locks that OWNER holds. The label must match exactly; for an unknown one, similar
labels are suggested.

For a KEY, show its holders and its queue, and follow the first waiter's wait.
A name that is both is explained as both. JSON describes the owner, and adds
"lock" for a key that is in use.

Exit codes: 0 shown, even if unknown; 69 no active node; 125 no server, or refused.`,
		Example: `  holdfast why report-job
  holdfast why gpus`,
		Args:              exactArgs("OWNER or KEY"),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			if args[0] == "" {
				return usageError(cmd, errors.New("OWNER or KEY is empty"))
			}
			c, err := a.newAPIClient(&f.http, findActiveTimeout)
			if err != nil {
				return err
			}
			defer c.Close()
			return explainHTTPError(a.runWhy(cmd.Context(), c, &f, args[0]))
		},
	}
	f.register(cmd)
	return cmd
}

// runWhy explains name as a key, as an owner, or as both.
func (a *app) runWhy(ctx context.Context, c *httpapi.Client, f *viewFlags, name string) error {
	var owner rawView[httpapi.Owner]
	ownerErr := c.Get(ctx, "/v1/owner", f.query(map[string]string{"name": name}), &owner)
	if ownerErr != nil && checkOwner(name) == nil { // a key can be longer than a label
		return ownerErr
	}
	lock, err := fetchKeyInUse(ctx, c, f, name)
	switch isOwner := len(owner.view.Holds)+len(owner.view.Chain) > 0; {
	case err != nil:
		return err
	case lock == nil && ownerErr != nil:
		return ownerErr
	case f.output == outputJSON:
		return a.writeWhyJSON(owner.raw, lock)
	case lock != nil:
		if err := a.explainKey(ctx, c, f, &lock.view); err != nil || !isOwner {
			return err
		}
		fmt.Fprintf(a.stdout, "\n%s is also an owner.\n", displayText(name))
	case !isOwner:
		if text := describeUnusedName(ctx, c, f, name); text != "" {
			_, err := fmt.Fprintln(a.stdout, text)
			return err
		}
	}
	return a.writeOwner(&owner.view)
}

func (a *app) writeChain(o *httpapi.Owner) {
	for i, l := range o.Chain {
		indent := strings.Repeat("  ", min(l.Depth, 10))
		if i == 0 || o.Chain[i-1].Owner != l.Owner || o.Chain[i-1].Key != l.Key { // not just another holder of the same key
			fmt.Fprintln(a.stdout, indent+strings.Join(describeWait(&l), "\n  "+indent))
		}
		fmt.Fprintln(a.stdout, indent+"  "+strings.Join(describeBlocker(&l), "\n  "+indent))
	}
	if o.ChainTruncated {
		fmt.Fprintln(a.stdout, "… the chain is longer: run 'holdfast why' for a blocking owner")
	}
}

func (a *app) writeOwner(o *httpapi.Owner) error {
	if len(o.Chain) == 0 {
		fmt.Fprintf(a.stdout, "%s is not waiting for a lock.\n", displayText(o.Name))
	}
	a.writeChain(o)
	if len(o.Holds) == 0 {
		_, err := fmt.Fprintf(a.stdout, "\n%s holds no locks.\n", displayText(o.Name))
		return err
	}
	rows := [][]string{{}, {"HOLDS", "MODE", "HELD FOR", "LEASE LEFT", "WAITERS", "CLIENT"}}
	for _, h := range o.Holds {
		rows = append(rows, []string{displayText(h.Key), describeMode(h.Shared, len(h.SlotNumbers), h.Slots), formatSeconds(h.HeldFor), formatSeconds(h.Lease), strconv.Itoa(h.Waiters), describeLiveness(&h.Holder)})
	}
	err := (&tableWriter{out: a.stdout}).write(rows...)
	a.printOmittedCount(o.HoldsTotal-len(o.Holds), "locks: 'holdfast ls --owner' lists all")
	return err
}

func describeWait(l *httpapi.Link) []string {
	lines := []string{fmt.Sprintf("%s has waited %s for %s (queue position %d)", displayText(l.Owner), formatSeconds(l.WaitingFor), displayText(l.Key), l.Position)}
	if need := describeNeed(l); need != "" {
		lines = append(lines, displayText(l.Owner)+" "+need)
	}
	return lines
}

func describeNeed(l *httpapi.Link) string {
	w := explain.Wait{Shared: l.Shared, Limit: l.Slots, Weight: l.Weight, Ahead: l.Position - 1, Readers: l.Readers, Capacity: l.KeySlots, InUse: l.SlotsUsed}
	return w.Need()
}

const (
	cycleVerdict = "cycle: these owners wait for each other, a possible deadlock"
	selfVerdict  = "the holder has the same owner label; an acquire waits even for its own owner"
)

func describeBlocker(l *httpapi.Link) []string {
	blocker := "behind " + displayOwner(l.Blocker) + ", " + explain.HeadRequest(l.KeySlots)
	if h := l.Holder; h != nil {
		held := "held"
		if h.Shared {
			held = "held shared"
		} else if weight := len(h.SlotNumbers); weight > 1 {
			held = fmt.Sprintf("%d slots held", weight)
		}
		blocker = fmt.Sprintf("%s by %s (%s) for %s: %s, lease expires in %s", held, displayOwner(l.Blocker), displayOrDash(h.Remote), formatSeconds(h.HeldFor), describeLiveness(h), formatSeconds(h.Lease))
	}
	lines := []string{blocker}
	switch {
	case l.Holder != nil && l.Holder.Finished:
		return append(lines, "root: "+displayOwner(l.Blocker)+" has finished, and its hold ends by itself")
	case l.State == "cycle":
		return append(lines, cycleVerdict)
	case l.State == "self":
		return append(lines, selfVerdict)
	case l.State == "root" && l.Blocker == "":
		return append(lines, "root: this holder has no label to follow")
	case l.State == "root":
		return append(lines, "root: "+displayText(l.Blocker)+" is not waiting for a lock")
	}
	return lines
}

// describeLiveness describes the evidence that a holder is still running: its connection and its
// last extension.
func describeLiveness(h *httpapi.Holder) string {
	extended := "no extension seen"
	if h.ExtendedAgo != nil {
		extended = "extended " + formatSeconds(*h.ExtendedAgo) + " ago"
	}
	switch {
	case h.Finished:
		return explain.Finished
	case h.Connected == nil:
		return extended
	case *h.Connected:
		return "connected, " + extended
	}
	return "disconnected, " + extended
}
