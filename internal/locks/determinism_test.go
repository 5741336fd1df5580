package locks_test

import (
	"crypto/sha256"
	"fmt"
	"hash"
	"math/rand/v2"
	"testing"

	. "holdfast/internal/locks"
	tiers "holdfast/internal/test/harness"
)

// TestDeterminism checks that the same commands produce identical replies and events under
// different hash seeds.
func TestDeterminism(t *testing.T) {
	tiers.Slow(t)
	for i := range profiles {
		p := profiles[i]
		first := transcriptHash(t, &p)
		p.cfg.Seed = 0xdecafbad
		if again := transcriptHash(t, &p); again != first {
			t.Errorf("profile %q: %s, then %s", p.name, first, again)
		}
	}
}

// transcriptHash returns a hash of all replies and events of 3,000 random steps.
func transcriptHash(t *testing.T, p *profile) string {
	d := newGenerator(p, rand.New(rand.NewPCG(7, 7)).IntN, &coverage{})
	d.compareAllEvery = 1 << 30
	sum := sha256.New()
	d.onEffects = func(fx *Effects) {
		d.rememberReplies(fx)
		hashEffects(sum, fx)
	}
	for d.steps < 3000 {
		if err := d.step(); err != nil {
			t.Fatal(err)
		}
	}
	return fmt.Sprintf("%x", sum.Sum(nil))
}

func hashEffects(sum hash.Hash, fx *Effects) {
	for i := range fx.Replies {
		r := fx.Replies[i]
		if r.Holder != nil {
			fmt.Fprintf(sum, "%+v ", *r.Holder)
			r.Holder = nil
		}
		fmt.Fprintf(sum, "%+v\n", r)
	}
	for i := range fx.Events {
		e := fx.Events[i]
		if e.Origin != nil {
			fmt.Fprintf(sum, "%+v ", *e.Origin)
			e.Origin = nil
		}
		if e.List != nil {
			fmt.Fprintf(sum, "%+v ", *e.List)
			e.List = nil
		}
		fmt.Fprintf(sum, "%+v\n", e)
	}
	fmt.Fprintln(sum, fx.Seq)
}
