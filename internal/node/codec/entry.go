package codec

import (
	"encoding/binary"
	"errors"

	"holdfast/internal/replica"
)

// An entry of the journal is a run of events with a head before it: the number
// of reigns in the lineage plus one, then epoch, end and since of each, all
// uvarints; or 0 where the lineage is that of the entry before.

// SameLineage is the head of an entry that leaves the lineage unchanged.
var SameLineage = []byte{0}

// errHead is what is said of an entry that no version has written.
var errHead = errors.New("a lineage that is cut short")

// AppendHead appends the head of an entry that sets the lineage.
func AppendHead(b []byte, l replica.Lineage) []byte {
	b = binary.AppendUvarint(b, uint64(len(l))+1)
	for _, r := range l {
		for _, n := range [...]uint64{uint64(r.Epoch), uint64(r.End), uint64(r.Since)} {
			b = binary.AppendUvarint(b, n)
		}
	}
	return b
}

// ReadHead takes the head off an entry. known is false where it names no lineage.
func ReadHead(b []byte) (l replica.Lineage, known bool, run []byte, err error) {
	n, size := binary.Uvarint(b)
	if size <= 0 {
		return nil, false, nil, errHead
	}
	b = b[size:]
	for i := uint64(1); i < n; i++ {
		var f [3]uint64
		for j := range f {
			if f[j], size = binary.Uvarint(b); size <= 0 {
				return nil, false, nil, errHead
			}
			b = b[size:]
		}
		l = append(l, replica.EpochSpan{Epoch: replica.Epoch(f[0]), End: replica.Seq(f[1]), Since: replica.Seq(f[2])})
	}
	return l, n > 0, b, nil
}
