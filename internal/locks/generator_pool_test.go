package locks_test

import (
	"maps"
	"slices"

	. "holdfast/internal/locks"
)

var (
	testResources = []string{"a", "a1", "a2", "b1", "b2"}
	testPatterns  = slices.Concat(testResources, []string{"*", "*", "*", "a*", "a*", "b*", "a1*"})
)

// wantsPool reports whether the next acquire or remote claim of a key is one of a resource.
func (gen *generator) wantsPool(key []byte) bool {
	if k := gen.model.keys[string(key)]; k != nil && k.isPool() {
		return gen.chance(95)
	}
	return gen.chance(gen.profile.listPercent)
}

// maybeAddPattern makes an acquire suit a pool, usually if its key is one.
func (gen *generator) maybeAddPattern(c *Command) {
	if !gen.wantsPool(c.Key) {
		return
	}
	c.Resource = []byte(pickFrom(gen, testPatterns))
	if !gen.chance(gen.profile.invalidPercent) {
		c.Slots, c.Weight = 0, 0
		c.Resize = false
		c.Flags &^= Shared | Contended
	}
}

// fillListChange makes c an add, a remove, a disable or an enable.
func (gen *generator) fillListChange(c *Command) {
	c.Op = pickFrom(gen, []Op{OpAddResources, OpAddResources, OpRemoveResources, OpRemoveResources, OpDisable, OpDisable, OpEnable, OpEnable})
	names := testResources
	k := gen.model.keys[string(c.Key)]
	if k != nil && len(k.list) > 0 && c.Op != OpAddResources && gen.chance(90) {
		names = slices.Sorted(maps.Keys(k.list))
	}
	for range 1 + gen.pick(3) {
		c.Resources = append(c.Resources, pickFrom(gen, names))
	}
	if gen.chance(gen.profile.invalidPercent) {
		c.Resources = append(c.Resources, "a*")
	}
	c.Resource = []byte(c.Resources[0])
	c.Value = pickFrom(gen, testValues)
	c.Operator = gen.chance(50)
	if c.FindOnly = gen.chance(20); !c.FindOnly && k != nil && gen.chance(60) {
		c.Token = k.list[c.Resources[0]].Disabled + Token(gen.pick(2))
	}
}

// randomRemoteLists returns the lists of another node: the local ones, after some changes on either side.
func (gen *generator) randomRemoteLists() (events []Event) {
	if gen.profile.listPercent == 0 {
		return nil
	}
	ended := new(ListChange)
	for _, key := range gen.keyNames {
		if !gen.wantsPool(key) {
			continue
		}
		var local map[string]Resource
		if k := gen.model.keys[string(key)]; k != nil {
			local = k.list
		}
		change, removesAll := new(ListChange), gen.chance(20)
		for _, name := range testResources {
			r := local[name]
			r.Name = name
			switch action := gen.pick(8); {
			case removesAll || action == 0:
				ended.Retired = append(ended.Retired, r.Added, r.Disabled)
				r.Added = 0
			case action == 1:
				ended.Retired = append(ended.Retired, r.Disabled)
				r = Resource{Name: name, Added: r.Added}
			case action == 2:
				r = Resource{Name: name, Added: gen.remoteListToken()}
			case action == 3:
				r.Disabled, r.Reason = gen.remoteListToken(), "remote"
			}
			if r.Added != 0 {
				change.Resources = append(change.Resources, r)
			}
		}
		if len(change.Resources) > 0 {
			events = append(events, Event{Kind: EventList, Key: key, List: change})
		}
	}
	ended.Retired = slices.DeleteFunc(ended.Retired, func(t Token) bool { return t == 0 })
	return append(events, Event{Kind: EventList, List: ended})
}

// remoteListToken returns a token that no grant has: a new one, an old one that this node has never seen,
// or one that it has retired.
func (gen *generator) remoteListToken() Token {
	m := gen.model
	token := Token(len(m.listTokens) + 1)
	switch gen.pick(3) {
	case 0:
		token += Token(m.tokenCounter*8 + 400)
	case 1:
		if len(m.retired) > 0 {
			return pickFrom(gen, m.retired)
		}
	}
	m.listTokens = append(m.listTokens, token)
	return token
}

// maybeMakePooled makes a remote claim one of a resource, usually if its key is a pool.
func (gen *generator) maybeMakePooled(e *Event) {
	if e.Origin == nil || !gen.wantsPool(e.Key) {
		return
	}
	e.Origin = new(*e.Origin)
	e.Origin.Resource = pickFrom(gen, testResources)
	if e.Kind == EventEnqueue {
		e.Origin.Resource = pickFrom(gen, testPatterns)
	}
	e.Slots, e.Weight = 1, 0
	e.Slot, e.MoreSlots = 0, ""
	e.Flags &^= Shared | Contended
}
