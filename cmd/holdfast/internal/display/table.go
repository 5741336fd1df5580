package display

import (
	"bytes"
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
	buffer bytes.Buffer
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
	b := &t.buffer
	b.Reset()
	for _, row := range rows {
		for i, cell := range row {
			b.WriteString(cell)
			if i < len(row)-1 {
				b.WriteString(strings.Repeat(" ", max(t.widths[i]-displaywidth.String(cell), 0)+2))
			}
		}
		b.WriteByte('\n')
	}
	_, err := t.Out.Write(b.Bytes())
	return err
}
