package web

import (
	"fmt"
	"net/http"
	"time"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
	"holdfast/internal/node/waitgraph"
	"holdfast/internal/web/owners"
	"holdfast/internal/web/params"
	"holdfast/internal/web/reply"
)

type waitGraphInput struct {
	name  string
	local bool
}

var (
	deadlocksSchema = params.Schema[waitGraphInput]{
		params.Optional("local", func(in *waitGraphInput) *bool { return &in.local }, params.Bool),
	}
	ownerSchema = append(params.Schema[waitGraphInput]{
		params.Required("name", func(in *waitGraphInput) *string { return &in.name }, params.Label),
	}, deadlocksSchema...)
)

// maxNestedBytes limits the total text in the nested lists of one response, whose lengths would
// otherwise multiply.
const maxNestedBytes = 2 << 20

func jsonStringsSize(list ...string) (sum int) {
	for _, s := range list {
		sum += len(s) + len(`"",`)
	}
	return sum
}

type ownerBody struct {
	Name           string          `json:"name"`
	Holds          []holdBody      `json:"holds"`
	HoldsTotal     int             `json:"holds_total"`
	Waits          []waitBody      `json:"waits"`
	WaitsTotal     int             `json:"waits_total"`
	Chain          []chainLinkBody `json:"chain"`
	ChainTruncated bool            `json:"chain_truncated"`
}

type holdBody struct {
	Key     string `json:"key"`
	Waiters int    `json:"waiters"`
	holderBody
}

type queuePositionBody struct {
	Key        string        `json:"key"`
	Position   int           `json:"position"`
	WaitingFor reply.Seconds `json:"waiting_for"`
	Weight     uint16        `json:"weight"`
	Resource   string        `json:"resource,omitempty"` // the pattern
}

type waitBody struct {
	queuePositionBody
	BlockedBy          []string `json:"blocked_by"`
	BlockedByTruncated bool     `json:"blocked_by_truncated,omitempty"`

	Disabled *reply.Disabled `json:"disabled,omitempty"` // if all matching resources are
}

type chainLinkBody struct {
	Depth int    `json:"depth"`
	Owner string `json:"owner"`
	queuePositionBody
	Blocker string          `json:"blocker"`
	State   waitgraph.State `json:"state"`
	Holder  *holderBody     `json:"holder"` // null if the blocker is the first waiter

	Shared    bool `json:"shared"`
	Slots     int  `json:"slots"` // the waiter's own limit
	KeySlots  int  `json:"key_slots"`
	SlotsUsed int  `json:"slots_used"`
	Readers   int  `json:"readers"`
}

func (s *Server) ownerView(r *http.Request, in waitGraphInput) *reply.Response {
	if in.name == "" {
		return reply.Invalid("name", "is empty")
	}
	_, epoch := s.node.RoleAndEpoch()
	o := s.node.Owner(in.name, callerOf(r))
	now, isOperator := s.node.Now(), callerOf(r).Has(auth.Operate)
	holder := func(c *locks.Claim) holderBody { return newHolderBody(new(c.Holder(now)), now, isOperator) }
	queued := func(w *waitgraph.Wait) queuePositionBody {
		return queuePositionBody{w.Key, w.Position, reply.Seconds(now.Sub(w.Since)), w.Weight, w.Pattern}
	}
	body := ownerBody{Name: in.name, HoldsTotal: o.HoldsTotal, WaitsTotal: o.WaitsTotal, ChainTruncated: o.ChainTruncated}
	body.Holds = mapSlice(o.Holds, func(h *waitgraph.Hold) holdBody { return holdBody{h.Key, h.Waiters, holder(&h.Claim)} })
	budget := maxNestedBytes
	body.Waits = mapSlice(o.Waits, func(w *waitgraph.Wait) waitBody {
		blockers, truncated := w.BlockedBy(), w.BlockersTruncated()
		budget -= jsonStringsSize(blockers...)
		if budget < 0 && len(blockers) > 1 {
			blockers, truncated = []string{blockers[0]}, true
		}
		b := waitBody{queuePositionBody: queued(w), BlockedBy: blockers, BlockedByTruncated: truncated}
		if w.Disabled != nil {
			b.Disabled = &reply.Disabled{Resource: w.Disabled.Name, Reason: w.Disabled.Reason}
		}
		return b
	})
	body.Chain = mapSlice(o.Chain, func(l *waitgraph.Link) chainLinkBody {
		b := chainLinkBody{
			Depth: l.Depth, Owner: l.Owner, queuePositionBody: queued(&l.Wait), Blocker: l.Blocker.Origin.Owner, State: l.State,
			Shared: l.Shared, Slots: l.Limit, KeySlots: l.Capacity, SlotsUsed: l.InUse, Readers: l.Readers,
		}
		if l.Blocker.Token != 0 {
			b.Holder = new(holder(l.Blocker))
		}
		return b
	})
	return s.confirmRead(r, in.local, epoch, reply.OK(body, fmt.Sprintf("%d holds, %d waits", o.HoldsTotal, o.WaitsTotal)))
}

type similarOwnersBody struct {
	Name    string   `json:"name"`
	Known   bool     `json:"known"`
	Similar []string `json:"similar"` // empty if Known
}

func (s *Server) similarOwnersView(r *http.Request, in waitGraphInput) *reply.Response {
	if in.name == "" {
		return reply.Invalid("name", "is empty")
	}
	_, epoch := s.node.RoleAndEpoch()
	known, similar := owners.Lookup(s.node, in.name, callerOf(r))
	line := "known"
	if !known {
		line = fmt.Sprintf("not known, %d similar", len(similar))
	}
	return s.confirmRead(r, in.local, epoch, reply.OK(similarOwnersBody{in.name, known, append([]string{}, similar...)}, line))
}

type deadlocksBody struct {
	Items []deadlockBody `json:"items"`
	Total int            `json:"total"`
}

type deadlockBody struct {
	Owners []string        `json:"owners"`
	Keys   []string        `json:"keys"`
	Since  time.Time       `json:"since"`
	Cycle  []cycleStepBody `json:"cycle"`

	Truncated bool `json:"truncated,omitempty"` // one of the lists is incomplete
}

type cycleStepBody struct {
	Owner string `json:"owner"`
	Key   string `json:"key"`
}

func (s *Server) deadlocksView(r *http.Request, in waitGraphInput) *reply.Response {
	_, epoch := s.node.RoleAndEpoch()
	found := s.node.FindDeadlocks(callerOf(r))
	items, budget := []deadlockBody{}, maxNestedBytes
	for _, d := range truncateList(found) {
		if budget < 0 {
			break
		}
		item := deadlockBody{
			Owners: truncateList(d.Owners), Keys: truncateList(d.Keys), Since: toUTCMillis(s.node.WallTime(d.Since)),
			Truncated: max(len(d.Owners), len(d.Keys), len(d.Cycle)) > maxListLimit,
		}
		item.Cycle = mapSlice(truncateList(d.Cycle), func(step *waitgraph.Step) cycleStepBody {
			budget -= jsonStringsSize(step.Owner, step.Key)
			return cycleStepBody(*step)
		})
		budget -= jsonStringsSize(item.Owners...) + jsonStringsSize(item.Keys...)
		items = append(items, item)
	}
	return s.confirmRead(r, in.local, epoch, reply.OK(deadlocksBody{items, len(found)}, fmt.Sprintf("%d suspected deadlocks", len(found))))
}

func truncateList[T any](all []T) []T { return all[:min(len(all), maxListLimit)] }
