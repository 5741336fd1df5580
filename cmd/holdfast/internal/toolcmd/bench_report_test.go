package toolcmd

import (
	"strings"
	"testing"

	"holdfast/cmd/holdfast/internal/bench"
)

func TestBenchProgressLine(t *testing.T) {
	var out strings.Builder
	r := benchReport{progressOut: &out, overwriteProgress: true, lastProgress: &bench.Progress{}, headerPrinted: new(bool)}
	r.printProgress(bench.Progress{Workload: bench.Closed, Elapsed: 1e9, Operations: 1000})
	r.printProgress(bench.Progress{Workload: bench.Closed, Elapsed: 3e9, Operations: 5000, Errors: 2})
	r.clearProgress()
	want := "\rclosed   1s        1000 operations        1000/s  0 errors" + strings.Repeat(" ", 14) +
		"\rclosed   3s        5000 operations        2000/s  2 errors" + strings.Repeat(" ", 14) + "\r" + strings.Repeat(" ", progressWidth) + "\r"
	if out.String() != want {
		t.Errorf("got %q; want %q", out.String(), want)
	}
}
