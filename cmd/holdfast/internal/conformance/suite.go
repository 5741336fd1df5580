package conformance

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"time"
)

// Rule is one thing that a client must do.
type Rule struct {
	Behaviour int    // 1 to 11; 0: of the driver itself
	Name      string // what must hold, in a line
	script    func(b *bench)
}

// Title is the rule's name after the number of its behaviour.
func (r *Rule) Title() string { return fmt.Sprintf("%d %s", r.Behaviour, r.Name) }

// Result is what became of a rule.
type Result struct {
	Behaviour int      `json:"behaviour"`
	Rule      string   `json:"rule"`
	Holds     bool     `json:"holds"`
	Untested  string   `json:"untested,omitempty"` // why the rule does not apply; Holds is then true
	Seconds   float64  `json:"seconds"`
	Expected  string   `json:"expected,omitempty"` // of one that fails: what should have come
	Seen      string   `json:"seen,omitempty"`     // and what came instead
	Record    []string `json:"record,omitempty"`   // all that happened until then
	Stderr    string   `json:"stderr,omitempty"`   // the last of what the driver wrote there
}

// Config is how a client is tested.
type Config struct {
	Driver   []string // command and arguments
	Parallel int      // rules at the same time, 1 or more
}

// ruleTime bounds one rule, whatever its script waits for.
const ruleTime = 30 * time.Second

// startsAtOnce is how many drivers start at the same time: some take most of a
// second of a processor for it, which the rules that are being tested would lack.
func startsAtOnce() int { return max(runtime.GOMAXPROCS(0)/2, 1) }

// Run tests the rules and returns their results in the same order. done, which
// may be nil, is called as each is through, by one goroutine at a time.
func Run(ctx context.Context, cfg Config, rules []Rule, done func(*Result)) []Result {
	results := make([]Result, len(rules))
	slots := make(chan struct{}, cfg.Parallel)
	starts := make(chan struct{}, startsAtOnce())
	var wg sync.WaitGroup
	var mu sync.Mutex // held while done is called
	for i := range rules {
		wg.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			results[i] = rules[i].test(ctx, cfg, starts)
			if done != nil {
				mu.Lock()
				defer mu.Unlock()
				done(&results[i])
			}
		})
	}
	wg.Wait()
	return results
}

// finding is why a rule does not hold. Scripts panic with it.
type finding struct{ expected, seen string }

// inapplicable is why a rule can't be tested with this driver. Scripts panic with it.
type inapplicable string

// test runs one rule. It keeps a place in starts until its driver stands.
func (r *Rule) test(ctx context.Context, cfg Config, starts chan struct{}) Result {
	starts <- struct{}{}
	started := sync.OnceFunc(func() { <-starts })
	defer started()
	ctx, cancel := context.WithTimeout(ctx, ruleTime)
	defer cancel()
	began := time.Now()
	b := newBench(ctx, cfg.Driver, started)
	f := b.try(r.script)
	if end := b.end(cancel); f == nil {
		f = end
	}
	result := Result{Behaviour: r.Behaviour, Rule: r.Name, Holds: f == nil, Seconds: time.Since(began).Seconds()}
	if f != nil {
		result.Expected, result.Seen = f.expected, f.seen
		result.Record = b.record.all()
		if b.driver != nil {
			result.Stderr = b.driver.errors.String()
		}
	} else {
		result.Untested = b.untested
	}
	return result
}

// try runs script and returns what it found.
func (b *bench) try(script func(b *bench)) (f *finding) {
	defer func() {
		switch v := recover().(type) {
		case nil:
		case *finding:
			f = v
		case inapplicable:
			b.untested = string(v)
		default:
			panic(v)
		}
	}()
	script(b)
	return nil
}
