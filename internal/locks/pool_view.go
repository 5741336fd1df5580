package locks

import "time"

// ResourceState is what a view says of a resource.
type ResourceState uint8

const (
	ResourceFree     ResourceState = iota
	ResourceHeld                   // even if it is disabled or removed
	ResourceDisabled               // and without a holder
	numResourceStates
)

func (s ResourceState) String() string {
	return [...]string{ResourceFree: "free", ResourceHeld: "held", ResourceDisabled: "disabled"}[s]
}

// ResourceView describes one resource in a KeyView.
type ResourceView struct {
	Name   string
	State  ResourceState
	Reason string // empty unless it is disabled or removed

	// The rest is zero unless it is disabled.
	Disabling                    Token  // for OpEnable
	DisabledBy, DisabledIdentity string // an owner label or else an address, and the name of an auth token
	DisabledAt                   time.Time
}

// IsRemoved reports whether the resource is listed only until its holder is done.
func (v ResourceView) IsRemoved() bool { return v.Reason != "" && v.Disabling == 0 }

func (r *resource) state() ResourceState {
	switch {
	case r.holder != 0:
		return ResourceHeld
	case r.Disabled != 0:
		return ResourceDisabled
	}
	return ResourceFree
}

func (r *resource) view() ResourceView {
	v := ResourceView{Name: r.Name, State: r.state(), Reason: r.Reason, Disabling: r.Disabled, DisabledBy: r.Owner, DisabledIdentity: r.Identity}
	if r.Added == 0 {
		v.Reason = "removed"
	}
	if r.Disabled != 0 {
		v.DisabledAt = time.UnixMilli(r.DisabledAt).UTC()
	}
	return v
}

// capacity returns the slots that views show for a key. For a pool that is the number of its resources.
func (t *Table) capacity(k *keyEntry) uint16 { return k.slots + uint16(len(t.resourcesOf(k))) }

// DisabledMatch returns a resource of the key that matches the pattern if all that do are disabled,
// and nil otherwise.
func (t *Table) DisabledMatch(key []byte, pattern string) *ResourceView {
	eid := t.findEntry(key, t.hashKey(key))
	if eid == 0 || !t.entries.at(eid).isPool() {
		return nil
	}
	r := t.pools[t.entries.at(eid)].obstacle(pattern)
	if r == nil || r.Disabled == 0 {
		return nil
	}
	return new(r.view())
}
