package ui

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast/internal/base/explain"
	"holdfast/internal/node"
)

// chart is the view model of a line chart of all samples, which cover up to ten minutes.
type chart struct {
	ID       string
	Title    string
	MaxLabel string // label of the top of the y axis
	MidLabel string // label of the middle of a logarithmic axis; otherwise ""
	Period   time.Duration
	Summary  string
	Lines    []chartLine
	Marks    []roleChangeMark
	Empty    string // why there are no lines; "" if there are
}

// chartLine is one drawn series. The first is solid and the second dashed, so that they can be told
// apart without color.
type chartLine struct {
	Name   string
	Latest string
	Path   string // SVG path data
	Dots   string // the same for the points between two gaps, which a line would not show
	Dashed bool
}

// roleChangeMark is a vertical line in a chart at a time when the node's role changed.
type roleChangeMark struct {
	X     string
	Label string
}

const (
	chartWidth  = 600
	chartHeight = 100
)

// chartSeries names a metric and extracts it from a sample.
type chartSeries struct {
	name  string
	value func(*node.Sample) float64
}

// chartKind says how a chart's values are written and scaled, and which samples have them.
type chartKind struct {
	format   func(float64) string
	measured func(*node.Sample) bool
	log      bool // the values are seconds, on a logarithmic axis
}

// serves reports whether a node in that role may be granting locks.
func serves(r node.Role) bool { return r == node.Active || r == node.Stopping }

// logAxisUnit is the time in seconds below which a logarithmic axis is nearly linear, so that it can
// show zero.
const logAxisUnit = 0.001

// height returns the position of v on an axis that ends at top, from 0 to 1.
func (k chartKind) height(v, top float64) float64 {
	if k.log {
		return math.Log1p(v/logAxisUnit) / math.Log1p(top/logAxisUnit)
	}
	return v / top
}

// newChart plots the series over samples, which fill its width.
func newChart(id, title string, samples []node.Sample, kind chartKind, all ...chartSeries) chart {
	c := chart{ID: id, Title: title, Period: time.Duration(len(samples)) * time.Second, Marks: roleChangeMarks(samples)}
	if !slices.ContainsFunc(samples, func(s node.Sample) bool { return kind.measured(&s) }) {
		c.Empty = "no data yet"
		if slices.ContainsFunc(samples, func(s node.Sample) bool { return serves(s.Role) }) {
			c.Empty = "no grants"
		} else if len(samples) > 0 {
			c.Empty = "this node was not active"
		}
		c.Summary = title + ": " + c.Empty + "."
		return c
	}
	highest := make([]float64, len(all))
	for i, s := range all {
		for j := range samples {
			if kind.measured(&samples[j]) {
				highest[i] = max(highest[i], s.value(&samples[j]))
			}
		}
	}
	top := roundUpAxis(slices.Max(highest))
	c.MaxLabel = kind.format(top)
	if kind.log {
		c.MaxLabel += ", log scale"
		c.MidLabel = kind.format(logAxisUnit * (math.Sqrt(1+top/logAxisUnit) - 1))
	}
	var words []string
	for i, s := range all {
		now := "–"
		if last := &samples[len(samples)-1]; kind.measured(last) {
			now = kind.format(s.value(last))
		}
		path, dots := svgPaths(samples, kind, s.value, top)
		c.Lines = append(c.Lines, chartLine{Name: s.name, Latest: now, Path: path, Dots: dots, Dashed: i > 0})
		words = append(words, s.name+" "+now+" now, at most "+kind.format(highest[i]))
	}
	c.Summary = title + " in the last " + explain.RoughDuration(c.Period) + ": " + strings.Join(words, "; ") + "."
	return c
}

// roundUpAxis returns the smallest of 1, 2 or 5 times a power of ten that is at least v.
func roundUpAxis(v float64) float64 {
	if v <= 0 {
		return 1
	}
	power := math.Pow(10, math.Floor(math.Log10(v)))
	for _, step := range []float64{1, 2, 5} {
		if v <= step*power {
			return step * power
		}
	}
	return 10 * power
}

// sampleX returns the horizontal position of sample i of n. The newest is at the right edge.
func sampleX(i, n int) int { return chartWidth - (n-1-i)*chartWidth/max(n-1, 1) }

// svgPaths returns the SVG path data of one series, with one point per second and a gap where the
// node did not measure it.
func svgPaths(samples []node.Sample, kind chartKind, value func(*node.Sample) float64, top float64) (line, dots string) {
	measured := func(i int) bool { return i >= 0 && i < len(samples) && kind.measured(&samples[i]) }
	var joined, isolated strings.Builder
	for i := range samples {
		if !measured(i) {
			continue
		}
		x := sampleX(i, len(samples))
		y := chartHeight - int(math.Round(kind.height(value(&samples[i]), top)*chartHeight))
		switch {
		case measured(i - 1):
			fmt.Fprintf(&joined, "L%d %d", x, y)
		case measured(i + 1):
			fmt.Fprintf(&joined, "M%d %d", x, y)
		default:
			fmt.Fprintf(&isolated, "M%d %dh0", x, y)
		}
	}
	return joined.String(), isolated.String()
}

func roleChangeMarks(samples []node.Sample) (all []roleChangeMark) {
	for i := 1; i < len(samples); i++ {
		if samples[i].Role != samples[i-1].Role {
			x := sampleX(i, len(samples))
			all = append(all, roleChangeMark{strconv.Itoa(x), samples[i].Role.String() + " at " + newDisplayTime(samples[i].At).Text})
		}
	}
	return all
}

func formatCount(v float64) string { return explain.GroupDigits(int(v)) }
func formatRate(v float64) string  { return explain.GroupDigits(int(v)) + "/s" }

func formatSeconds(v float64) string {
	return explain.RoughDuration(time.Duration(v * float64(time.Second)))
}

// overviewCharts returns the charts of the overview page.
func overviewCharts(samples []node.Sample, hasPeers bool) []chart {
	count := func(name string, value func(*node.Sample) float64) chartSeries { return chartSeries{name, value} }
	seconds := func(name string, value func(*node.Sample) time.Duration) chartSeries {
		return chartSeries{name, func(s *node.Sample) float64 { return value(s).Seconds() }}
	}
	active := func(s *node.Sample) bool { return serves(s.Role) }
	rates, times := chartKind{format: formatRate, measured: active}, chartKind{format: formatSeconds, measured: active, log: true}
	waits := chartKind{format: formatSeconds, measured: func(s *node.Sample) bool { return active(s) && s.Grants > 0 }, log: true}
	counts := chartKind{format: formatCount, measured: func(s *node.Sample) bool { return s.Role != node.Joining }}
	charts := []chart{
		newChart("rates", "Grants and releases", samples, rates,
			count("grants", func(s *node.Sample) float64 { return float64(s.Grants) }),
			count("releases", func(s *node.Sample) float64 { return float64(s.Releases) })),
		newChart("standing", "Held and waiting", samples, counts,
			count("held", func(s *node.Sample) float64 { return float64(s.Held) }),
			count("waiting", func(s *node.Sample) float64 { return float64(s.Waiting) })),
		newChart("waits", "Wait before a grant", samples, waits,
			seconds("p50", func(s *node.Sample) time.Duration { return s.WaitP50 }),
			seconds("p99", func(s *node.Sample) time.Duration { return s.WaitP99 })),
	}
	if !hasPeers {
		return charts
	}
	return append(charts, newChart("lag", "Replication lag", samples, times,
		seconds("slowest live peer", func(s *node.Sample) time.Duration { return s.Lag })))
}
