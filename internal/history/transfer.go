package history

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"holdfast/internal/locks"
)

// A node that was down or partitioned has missed records, and after a failback it is the
// node that everyone asks. So it imports its peers' records.
//
// An export is an exportHeader, then for each class its entries, newest first, and a header
// of zeros. Times are on the exporter's clock, and the importer shifts them to its own.

const exportFormat = 1

type exportHeader struct {
	Format uint64
	Now    locks.Time
	Since  [numClasses]locks.Time
}

// ImportMargin is the age below which Import ignores a record, because replication may yet deliver it.
const ImportMargin = time.Second

var errCorrupt = errors.New("malformed history record")

// Export writes all records.
func (s *Store) Export(to io.Writer, now locks.Time) error {
	header := exportHeader{Format: exportFormat, Now: now}
	for c, since := range s.Retention() {
		if header.Since[c] = now; s.enabled {
			header.Since[c] = s.instant(since, now)
		}
	}
	w := bufio.NewWriterSize(to, segmentBytes) // keeps its first error for Flush
	_ = binary.Write(w, le, header)
	for c := range numClasses {
		for e := range s.scan(c, beforeAll, now) {
			_, _ = w.Write(e)
		}
		_, _ = w.Write(make([]byte, headerBytes))
	}
	return w.Flush()
}

// Import adds the records of an export, begun at now, that the store lacks. The store must
// be enabled, and only one Import may run at a time. An error changes nothing.
func (s *Store) Import(from io.Reader, now locks.Time) error {
	r := bufio.NewReaderSize(from, segmentBytes)
	var header exportHeader
	if err := binary.Read(r, le, &header); err != nil {
		return fmt.Errorf("read history header: %w", err)
	}
	if header.Format != exportFormat {
		return fmt.Errorf("unknown history format %d", header.Format)
	}
	m := s.beginMerge(now-header.Now, now.Add(-ImportMargin))
	for c := range numClasses {
		if err := m.read(r, c); err != nil {
			return fmt.Errorf("read %s records: %w", c, err)
		}
	}
	for c := range numClasses {
		s.replacePool(c, m.rebuild(c, header.Since[c]+m.shift), m.cutoff)
	}
	return nil
}

// merge combines the records before cutoff with a peer's, outside the mutex.
type merge struct {
	store         *Store
	shift, cutoff locks.Time
	limits        [numClasses]int
	known         map[uint64]locks.Time // the ends of the own records, by ID
	corrected     map[uint64]bool       // own records that the peer's replace
	imported      [numClasses]Batch
}

func (s *Store) beginMerge(shift, cutoff locks.Time) *merge {
	m := &merge{store: s, shift: shift, cutoff: cutoff, known: map[uint64]locks.Time{}, corrected: map[uint64]bool{}}
	s.mu.Lock()
	s.last = max(s.last, cutoff) // from now on nothing is added before the cutoff
	for c := range numClasses {
		m.limits[c] = s.pools[c].limit
	}
	s.mu.Unlock()
	for c := range numClasses { // nodes that time a hold differently may classify it differently
		for e := range s.scan(c, beforeAll, locks.Never) {
			m.known[e.id()] = e.ended()
		}
	}
	return m
}

// read collects the entries of a class that the store lacks, or recorded late: in priority
// mode a node that catches up dates events by their arrival.
func (m *merge) read(r io.Reader, c Class) error {
	buf := make(entry, maxEntryBytes)
	for {
		e, err := readEntry(r, buf, c)
		if e == nil {
			return err
		}
		e.setEnded(e.ended() + m.shift)
		own, known := m.known[e.id()]
		late := known && own < m.cutoff && own.Sub(e.ended()) > ImportMargin && c != Ungranted // a ticket may be reused
		if known && !late || e.ended() >= m.cutoff || len(m.imported[c]) > m.limits[c]*segmentBytes {
			continue
		}
		if m.imported[c] = append(m.imported[c], e...); late {
			m.corrected[e.id()] = true
		}
	}
}

// readEntry returns nil at the end of a class, and with an error.
func readEntry(r io.Reader, buf entry, c Class) (entry, error) {
	if _, err := io.ReadFull(r, buf[:headerBytes]); err != nil || buf.size() == 0 {
		return nil, err
	}
	offsets := []int{headerBytes, buf.textEnd(textKey), buf.textEnd(textOwner), buf.textEnd(textRemote), buf.size(), maxEntryBytes}
	if buf.class() != c || !slices.IsSorted(offsets) {
		return nil, errCorrupt
	}
	if _, err := io.ReadFull(r, buf[headerBytes:buf.size()]); err != nil {
		return nil, err
	}
	return buf[:buf.size()], nil
}

// rebuild returns the merged pool of a class. since is how far back the peer's records reach.
func (m *merge) rebuild(c Class, since locks.Time) pool {
	s, both := m.store, m.imported[c]
	m.imported[c] = nil
	for e := range s.scan(c, beforeAll, m.cutoff) {
		if !m.corrected[e.id()] {
			both = append(both, e...)
		}
	}
	merged := pool{limit: m.limits[c], since: min(since, s.instant(s.Retention()[c], since))}
	for _, e := range slices.SortedFunc(both.entries(), func(a, b entry) int { return cmp.Compare(a.ended(), b.ended()) }) {
		merged.add(e)
	}
	return merged
}

// replacePool installs a merged pool, with the records from cutoff on appended.
func (s *Store) replacePool(c Class, merged pool, cutoff locks.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := &s.pools[c]
	older := p.segmentsBefore(cutoff)
	if len(p.segments) == p.limit && older == 0 {
		return // newer records fill the pool
	}
	for _, segment := range p.segments[max(older-1, 0):] {
		for e := range segment.entries() {
			if e.ended() >= cutoff {
				merged.add(e)
			}
		}
	}
	*p = merged
}
