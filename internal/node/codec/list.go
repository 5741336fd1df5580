package codec

import (
	"slices"

	"holdfast/internal/locks"
	"holdfast/internal/replica"
)

// A change of a list is its op, the number of resources and each of them, and the number of retired
// tokens and each of them. A resource is its name and its two tokens and, if it is disabled, the
// reason, owner, identity and time.

// listOps assigns the stored numbers of the ops that change a list.
var listOps = [...]locks.Op{1: locks.OpAddResources, 2: locks.OpRemoveResources, 3: locks.OpDisable, 4: locks.OpEnable}

func appendList(b []byte, l *locks.ListChange) []byte {
	b = appendUvarint(b, uint64(slices.Index(listOps[:], l.Op)))
	b = appendUvarint(b, uint64(len(l.Resources)))
	for _, r := range l.Resources {
		b = appendString(b, r.Name)
		b = appendUvarint(b, uint64(r.Added))
		b = appendUvarint(b, uint64(r.Disabled))
		if r.Disabled != 0 {
			b = appendString(b, r.Reason)
			b = appendString(b, r.Owner)
			b = appendString(b, r.Identity)
			b = appendUvarint(b, uint64(r.DisabledAt))
		}
	}
	b = appendUvarint(b, uint64(len(l.Retired)))
	for _, token := range l.Retired {
		b = appendUvarint(b, uint64(token))
	}
	return b
}

func (f *fieldReader) readList() *locks.ListChange {
	l := new(locks.ListChange)
	if op := f.readUvarint(); op < uint64(len(listOps)) {
		l.Op = listOps[op]
	}
	for left := f.readUvarint(); left > 0 && !f.invalid; left-- {
		r := locks.Resource{Name: string(f.readString()), Added: f.readToken(), Disabled: f.readToken()}
		if r.Disabled != 0 {
			r.Reason = string(f.readString())
			r.Owner = string(f.readString())
			r.Identity = string(f.readString())
			r.DisabledAt = int64(f.readUvarint())
		}
		l.Resources = append(l.Resources, r)
	}
	for left := f.readUvarint(); left > 0 && !f.invalid; left-- {
		l.Retired = append(l.Retired, f.readToken())
	}
	return l
}

// readToken reads a token that is not delta-encoded.
func (f *fieldReader) readToken() locks.Token {
	n := f.readUvarint()
	f.invalid = f.invalid || n >= replica.MaxPeerValue
	return locks.Token(n)
}
