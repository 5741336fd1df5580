package display

import (
	"io"
	"strings"

	"github.com/clipperhouse/displaywidth"
)

// maxColumnWidth limits column padding, so that one long key does not push the other rows' columns
// off the screen.
const maxColumnWidth = 40

// TableWriter prints rows in aligned columns. It keeps the column widths between calls, so a long
// table can be written in pages.
type TableWriter struct {
	Out    io.Writer
	widths []int
}

func (t *TableWriter) Write(rows ...[]string) error {
	for _, row := range rows {
		for i, cell := range row {
			if i == len(t.widths) {
				t.widths = append(t.widths, 0)
			}
			t.widths[i] = max(t.widths[i], min(displaywidth.String(cell), maxColumnWidth))
		}
	}
	var b strings.Builder
	for _, row := range rows {
		for i, cell := range row {
			b.WriteString(cell)
			if i < len(row)-1 {
				b.WriteString(strings.Repeat(" ", max(t.widths[i]-displaywidth.String(cell), 0)+2))
			}
		}
		b.WriteByte('\n')
	}
	_, err := io.WriteString(t.Out, b.String())
	return err
}
