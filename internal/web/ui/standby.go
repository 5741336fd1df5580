package ui

import "holdfast/internal/locks"

// noneKnown returns text, which says that a list is empty. A standby cannot be sure of that: it may
// be behind, and some waiters and events exist only on the active node.
func (f layout) noneKnown(text string) string {
	if f.Replica != nil {
		return "None that this node knows of."
	}
	return text
}

// missedExtensions reports whether h may have extended its lease without this node's knowledge. A
// snapshot has only the lease that is left, so a standby cannot tell whether that is little.
func (u *UI) missedExtensions(h *locks.HolderView) bool {
	return h.Extended == locks.Never && !u.cfg.Active().Here && u.cfg.Node.WallTime(h.Since).Before(u.cfg.Node.Status().Since)
}

// markMissedExtensions corrects the row of such a holder.
func (u *UI) markMissedExtensions(row *holderRow, h *locks.HolderView) {
	if u.missedExtensions(h) {
		row.Extended, row.LeaseLow = "last extension unknown", false
	}
}
