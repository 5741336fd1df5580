package config

import (
	"cmp"
	"fmt"
	"io"
	"reflect"
	"strings"
	"text/tabwriter"
)

// Print writes the effective configuration and the source of each value.
func (s *Settings) Print(w io.Writer) {
	tab := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, st := range s.settings {
		fmt.Fprintf(tab, "%s\t%s\t%s\n", st.name, st.displayValue(), st.source)
	}
	_ = tab.Flush()
}

// PrintProblems writes the warnings, and the problems that prevent a start.
func (s *Settings) PrintProblems(w io.Writer) {
	for _, warning := range s.Warnings {
		fmt.Fprintf(w, "holdfastd: warning: %s\n", warning)
	}
	if len(s.Problems) == 0 {
		return
	}
	noun := "problems"
	if len(s.Problems) == 1 {
		noun = "problem"
	}
	fmt.Fprintf(w, "holdfastd: %d %s in the configuration:\n", len(s.Problems), noun)
	for _, p := range s.Problems {
		fmt.Fprintf(w, "  %s\n", p)
	}
}

func (s *setting) displayValue() string {
	switch {
	case !s.valid:
		return "(problem)"
	case s.value.Kind() != reflect.Slice:
		return cmp.Or(fmt.Sprint(s.value), "-")
	}
	var items []string
	for i := range s.value.Len() {
		items = append(items, fmt.Sprint(s.value.Index(i)))
	}
	return cmp.Or(strings.Join(items, ","), "-")
}
