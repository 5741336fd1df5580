package replica

import "slices"

// EpochSpan is one entry of a Lineage: the state includes the epoch's events up to End.
type EpochSpan struct {
	Epoch Epoch
	End   Seq
	// Since is the seq in the current epoch from which the entry applies. A merge sets it to the
	// merge's last event. A standby that has received only part of the merge must not claim to
	// descend from the loser, or the loser's state would be discarded as already known.
	Since Seq
}

// maxLineageLen limits the entries of a lineage. A state from an older epoch is treated as diverged
// and is offered, which costs time but loses nothing.
const maxLineageLen = 64

// Lineage lists the earlier epochs that a state descends from, in ascending order.
type Lineage []EpochSpan

// covers reports whether a state with this lineage, at position at, includes everything up to
// position p.
func (l Lineage) covers(at, p Position) bool {
	if p.IsZero() || p.Epoch == at.Epoch {
		return p.Seq <= at.Seq
	}
	i, ok := l.find(p.Epoch)
	return ok && p.Seq <= l[i].End && at.Seq >= l[i].Since
}

// coversOrigin reports whether the offered state has only the first event of its epoch, and a state
// with this lineage, at position at, includes everything before that.
func (l Lineage) coversOrigin(at Position, o *Offer) bool {
	lacks := func(r EpochSpan) bool { return !l.covers(at, Position{r.Epoch, r.End}) }
	return o.StateComplete && o.Position.Seq == 1 && len(o.Lineage) > 0 && !slices.ContainsFunc(o.Lineage, lacks)
}

func (l Lineage) find(e Epoch) (int, bool) {
	return slices.BinarySearchFunc(l, e, func(r EpochSpan, e Epoch) int {
		switch {
		case r.Epoch < e:
			return -1
		case r.Epoch > e:
			return 1
		}
		return 0
	})
}

// forNextEpoch returns the lineage of an epoch that starts from a state at p with lineage l.
func (l Lineage) forNextEpoch(p Position) Lineage {
	next := make(Lineage, 0, len(l)+1)
	for _, r := range l {
		if r.Since <= p.Seq {
			next = append(next, EpochSpan{Epoch: r.Epoch, End: r.End})
		}
	}
	if p.IsZero() {
		return next
	}
	return next.withSpan(EpochSpan{Epoch: p.Epoch, End: p.Seq})
}

// withMerged returns l plus the epochs of a merged state at p with lineage other. The new entries
// apply from seq since.
func (l Lineage) withMerged(p Position, other Lineage, since Seq) Lineage {
	all := slices.Clone(l)
	for _, r := range other.forNextEpoch(p) {
		r.Since = since
		all = all.withSpan(r)
	}
	return all
}

// withSpan adds r to l, keeping the later End if the epoch is already listed. It may modify l.
func (l Lineage) withSpan(r EpochSpan) Lineage {
	if i, ok := l.find(r.Epoch); !ok {
		l = slices.Insert(l, i, r)
	} else if r.End > l[i].End {
		l[i] = r
	}
	if len(l) > maxLineageLen {
		l = slices.Delete(l, 0, len(l)-maxLineageLen)
	}
	return l
}
