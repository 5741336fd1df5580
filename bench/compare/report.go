//go:build linux

package main

import (
	"bytes"
	"cmp"
	"fmt"
	"html"
	"io"
	"slices"
	"strconv"
	"strings"
)

func (r *row) median(of func(sample) float64) float64 {
	var values []float64
	for _, s := range r.samples {
		values = append(values, of(s))
	}
	return quantile(values, 0.5)
}

func (r *row) medianRate() float64 { return r.median(func(s sample) float64 { return s.opsPerSecond }) }

// formatRatio formats the median and range of r's rate relative to base, compared round by round.
func (r *row) formatRatio(base *row) string {
	if r == base {
		return "1"
	}
	var ratios []float64
	for i, s := range r.samples {
		ratios = append(ratios, s.opsPerSecond/base.samples[i].opsPerSecond)
	}
	return fmt.Sprintf("%.2f (%.2f–%.2f)", quantile(ratios, 0.5), slices.Min(ratios), slices.Max(ratios))
}

func writeTable(w io.Writer, groups []workload) {
	fmt.Fprintln(w, "| Workload | Server | Operations/s | Ratio (range) | CPU µs/op | p50 µs | p99 µs | Bytes/key |\n|---|---|--:|--:|--:|--:|--:|--:|")
	for _, g := range groups {
		title := g.title
		for _, r := range g.rows {
			memory := ""
			if r.load.heldKeys > 0 {
				memory = formatThousands(r.median(func(s sample) float64 { return s.bytesPerKey }))
			}
			fmt.Fprintf(w, "| %s | %s | %s | %s | %.2f | %s | %s | %s |\n", title, r.name, formatThousands(r.medianRate()), r.formatRatio(g.rows[0]),
				r.median(func(s sample) float64 { return s.cpuMicros }),
				formatThousands(r.median(func(s sample) float64 { return s.p50 })), formatThousands(r.median(func(s sample) float64 { return s.p99 })), memory)
			title = ""
		}
	}
}

func writeClientTable(w io.Writer, groups []workload) {
	fmt.Fprintln(w, "| Workload | Client | Locks/s | Ratio (range) | Client CPU µs/lock |\n|---|---|--:|--:|--:|")
	for _, g := range groups {
		title := g.title
		for _, r := range g.rows {
			ratio := ""
			if r.reference != nil {
				ratio = r.formatRatio(r.reference) + " of " + r.reference.name
			}
			fmt.Fprintf(w, "| %s | %s | %s | %s | %.1f |\n", title, r.name, formatThousands(r.medianRate()), ratio,
				r.median(func(s sample) float64 { return s.cpuMicros }))
			title = ""
		}
	}
}

// formatThousands rounds v to three significant digits and inserts commas.
func formatThousands(v float64) string {
	v, _ = strconv.ParseFloat(fmt.Sprintf("%.3g", max(v, 0)), 64)
	text := fmt.Sprintf("%.0f", v)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

// renderChart returns an SVG with one bar per row. Each workload has its own scale, starting at
// zero.
func renderChart(groups []workload) []byte {
	const width, left, longest, line = 760, 230, 440, 22
	var b bytes.Buffer
	y := 0
	for _, g := range groups {
		y += line + 12
		fmt.Fprintf(&b, `<text x="16" y="%d"><tspan font-weight="bold">%s</tspan> (operations per second)</text>`+"\n", y, html.EscapeString(g.title))
		fastest := slices.MaxFunc(g.rows, func(a, b *row) int { return cmp.Compare(a.medianRate(), b.medianRate()) })
		for _, r := range g.rows {
			y += line
			length, fill := longest*r.medianRate()/fastest.medianRate(), "#9aa4b2"
			if strings.HasPrefix(r.name, "Holdfast") {
				fill = "#2563eb"
			}
			fmt.Fprintf(&b, `<text x="%d" y="%d" text-anchor="end">%s</text>`, left-8, y, html.EscapeString(r.name))
			fmt.Fprintf(&b, `<rect x="%d" y="%d" width="%.1f" height="16" fill="%s"/>`, left, y-13, length, fill)
			fmt.Fprintf(&b, `<text x="%.1f" y="%d">%s</text>`+"\n", left+length+6, y, formatThousands(r.medianRate()))
		}
	}
	return fmt.Appendf(nil, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d" font-family="sans-serif" font-size="13" fill="#1f2937" role="img">
<title>Throughput of Holdfast, Redis and servers without locks</title>
<rect width="100%%" height="100%%" fill="white"/>
%s</svg>
`, width, y+line, b.Bytes())
}
