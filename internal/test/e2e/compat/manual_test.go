//go:build linux

package compat

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// procedure is a passage of the manual. A test takes its commands from it, and quotes the steps that
// are prose, so that neither can change without the other.
type procedure struct {
	t      *testing.T
	text   string
	spans  []string // its inline code
	unused map[string]bool
}

var (
	codeSpanPattern = regexp.MustCompile("`([^`\n]+)`")
	commandPattern  = regexp.MustCompile(`^(holdfast|holdfastd|systemctl|apt|until) `)
	settingPattern  = regexp.MustCompile(`(?m)^HOLDFAST_\w+=.*$`)
)

// readProcedure returns the text of a page of docs/running from begin up to end or, if that is
// empty, to the next heading. The test fails unless it uses every command in it.
func readProcedure(t *testing.T, page, begin, end string) *procedure {
	t.Helper()
	if end == "" {
		end = "\n#"
	}
	whole, err := os.ReadFile(repoRoot + "/docs/running/" + page)
	_, rest, begins := strings.Cut(string(whole), begin)
	text, _, ends := strings.Cut(rest+"\n#", end)
	if !begins || !ends {
		t.Fatalf("%s has no passage from %q to %q (%v)", page, begin, end, err)
	}
	p := &procedure{t: t, text: text, unused: map[string]bool{}}
	for _, m := range codeSpanPattern.FindAllStringSubmatch(text, -1) {
		if p.spans = append(p.spans, m[1]); commandPattern.MatchString(m[1]) {
			p.unused[m[1]] = true
		}
	}
	t.Cleanup(func() {
		if len(p.unused) > 0 && !t.Failed() {
			t.Errorf("%s, %q: the test does not run %v", page, begin, p.unused)
		}
	})
	return p
}

// code returns the first inline code that contains text.
func (p *procedure) code(text string) string {
	p.t.Helper()
	i := slices.IndexFunc(p.spans, func(span string) bool { return strings.Contains(span, text) })
	if i < 0 {
		p.t.Fatalf("no code contains %q in:\n%s", text, p.text)
	}
	delete(p.unused, p.spans[i])
	return p.spans[i]
}

// says checks that the passage has the quotations, in that order.
func (p *procedure) says(quotations ...string) {
	p.t.Helper()
	rest, found := strings.Join(strings.Fields(p.text), " "), false
	for _, q := range quotations {
		if _, rest, found = strings.Cut(rest, q); !found {
			p.t.Fatalf("%q is missing or out of order in:\n%s", q, p.text)
		}
	}
}

// settings returns the lines of the passage's configuration file.
func (p *procedure) settings() []string { return settingPattern.FindAllString(p.text, -1) }
