package store

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"slices"
)

// searchBlockBytes is how much of a segment is read at a time.
const searchBlockBytes = 64 << 10

// location is a place in the log's files.
type location struct {
	path   string
	offset int64
}

// IsReplaced reports whether the files that now have the log's names certainly lack its latest write, as
// after a restore. Further writes would succeed, but a restart would not find them.
func (s *Store) IsReplaced() bool {
	if !s.lacksWrite(s.storedWrite.Load()) {
		return false
	}
	return s.lacksWrite(s.storedWrite.Load()) // a snapshot may have removed that write's segment during the first search
}

// lacksWrite reports whether no segment has that write or a later one. It continues from the last one
// that it found, so it reads each part of the log about once.
func (s *Store) lacksWrite(number uint64) bool {
	segments, err := s.segmentPaths()
	if number == 0 || err != nil {
		return false
	}
	var starts []location
	for _, path := range slices.Backward(segments) {
		if path == s.verified.path {
			starts = slices.Insert(starts, 0, s.verified)
		} else {
			starts = append(starts, location{path: path})
		}
	}
	for _, from := range starts {
		offset, err := s.findWrite(from, number)
		if err == nil {
			s.verified = location{from.path, offset}
		}
		if !errors.Is(err, io.EOF) {
			return false
		}
	}
	return true
}

// findWrite returns the offset of the first trailer of that write or a later one, or io.EOF.
func (s *Store) findWrite(from location, number uint64) (int64, error) {
	f, err := os.Open(from.path)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	const wanted = 16 // the marker and the number
	marker, buf := s.meta.trailerMarker(), make([]byte, searchBlockBytes+wanted)
	for offset := from.offset; ; offset += searchBlockBytes {
		n, err := f.ReadAt(buf, offset)
		for rest, found := buf[:n], true; found; {
			if _, rest, found = bytes.Cut(rest, marker); len(rest) >= 8 && binary.BigEndian.Uint64(rest) >= number {
				return offset + int64(n-len(rest)-len(marker)), nil
			}
		}
		if err != nil {
			return 0, err
		}
	}
}
