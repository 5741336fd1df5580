package socket

import "testing"

// Plaintext counts as unsent only while its record is known to be incomplete at the socket.
func TestUnsent(t *testing.T) {
	const ahead, record = 5, 10 // bytes
	for name, c := range map[string]struct {
		records, alertsAfter, flushed int
		want                          string
	}{
		"nothing flushed":              {records: 1, want: "text"},
		"all but the last byte":        {records: 1, flushed: ahead + record - 1, want: "text"},
		"the whole record":             {records: 1, flushed: ahead + record},
		"the record, but not an alert": {records: 1, alertsAfter: 1, flushed: ahead + record},
		"the first of two records":     {records: 2, flushed: ahead + record},
	} {
		b := &belowTLS{nonBlocking: true, overflow: make([]byte, ahead)}
		for range c.records {
			b.Write(make([]byte, record))
		}
		plaintext := []byte("text")
		b.keepUnsent(plaintext, 0)
		clear(plaintext)
		for range c.alertsAfter {
			b.Write(make([]byte, record))
		}
		for range c.flushed {
			b.discardOverflow(1)
		}
		w := &TLSWriter{below: b}
		if got := string(w.Unsent()); got != c.want || w.Buffered() != len(b.overflow)+len(got) {
			t.Errorf("%s: %q is unsent, want %q; %d bytes are buffered", name, got, c.want, w.Buffered())
		}
	}
}
