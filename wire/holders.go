package wire

import "encoding/binary"

// Holder is one record in Reply.Holders.
type Holder struct {
	Token   uint64 // 0 if the caller may not see it
	LeaseMS uint32 // the remaining lease in milliseconds, rounded down
	Slot    uint16 // valid if HasSlot
	HasSlot bool
	Owner   []byte // after NextHolder it points into the list, as does Value
	Value   []byte
	// AgeMicros is how long the grant has existed at least, in microseconds. 0 means unknown.
	AgeMicros uint64
	// MoreSlots has the slot numbers after Slot, if the weight is above 1: see SlotNumbers.
	MoreSlots []byte
	// Resource is the holder's resource, if the key is a pool.
	Resource []byte
}

const (
	noSlot           = 0xFFFF
	holderFixedBytes = 8 + 4 + 2     // token, lease_ms, slot
	holdersHeadBytes = 8 + 4 + 2 + 1 // cursor, total, slots, shared

	// MaxHoldersBytes is the longest Reply.Holders that fits in a frame with any key. Reply.Used takes
	// two of these bytes if it is set.
	MaxHoldersBytes = maxBodyBytes - MaxKeyBytes - holdersHeadBytes - 2
)

// AppendHolder appends the record of h to a list. An owner or a value above its limit is truncated.
func AppendHolder(list []byte, h *Holder) []byte {
	owner, value := truncateText(h.Owner, MaxOwnerBytes), truncateText(h.Value, MaxValueBytes)
	slot := h.Slot
	if !h.HasSlot {
		slot = noSlot
	}
	length := holderFixedBytes + 2 + len(owner) + 2 + len(value)
	withResource := len(h.Resource) > 0
	withSlots := withResource || len(h.MoreSlots) > 0
	withAge := withSlots || h.AgeMicros != 0
	if withAge {
		length += 8
	}
	if withSlots {
		length += 2 + len(h.MoreSlots)
	}
	if withResource {
		length += 2 + len(h.Resource)
	}
	list = binary.BigEndian.AppendUint16(list, uint16(length))
	list = binary.BigEndian.AppendUint64(list, h.Token)
	list = binary.BigEndian.AppendUint32(list, h.LeaseMS)
	list = binary.BigEndian.AppendUint16(list, slot)
	list = append(binary.BigEndian.AppendUint16(list, uint16(len(owner))), owner...)
	list = append(binary.BigEndian.AppendUint16(list, uint16(len(value))), value...)
	if withAge {
		list = binary.BigEndian.AppendUint64(list, h.AgeMicros)
	}
	if withSlots {
		list = append(binary.BigEndian.AppendUint16(list, uint16(len(h.MoreSlots))), h.MoreSlots...)
	}
	if withResource {
		list = append(binary.BigEndian.AppendUint16(list, uint16(len(h.Resource))), h.Resource...)
	}
	return list
}

// NextHolder reads the first record of a list. ok is false if the list is empty or the record is
// malformed. Reply.Decode has already checked every record of Reply.Holders.
func NextHolder(list []byte) (h Holder, rest []byte, ok bool) {
	f, rest, ok := readStr(list)
	if !ok || len(f) < holderFixedBytes {
		return Holder{}, nil, false
	}
	h.Token, h.LeaseMS = binary.BigEndian.Uint64(f), binary.BigEndian.Uint32(f[8:])
	if slot := binary.BigEndian.Uint16(f[12:]); slot != noSlot {
		h.Slot, h.HasSlot = slot, true
	}
	if h.Owner, f, ok = readStr(f[holderFixedBytes:]); ok {
		h.Value, f, ok = readStr(f)
	}
	if ok && len(f) >= 8 {
		h.AgeMicros, h.MoreSlots = binary.BigEndian.Uint64(f), readMoreSlots(f[8:])
		h.Resource = readResource(f[8:])
	}
	return h, rest, ok
}

// appendHolders appends a holders reply. It panics if the list does not fit in the frame.
func appendHolders(dst []byte, r *Reply) []byte {
	size := holdersHeadBytes + 2 + len(r.Holders)
	if r.Used != 0 {
		size += 2
	}
	all, f := appendReplyFrame(dst, r, size)
	binary.BigEndian.PutUint64(f, r.Cursor)
	binary.BigEndian.PutUint32(f[8:], r.Total)
	binary.BigEndian.PutUint16(f[12:], r.Slots)
	f[14] = 0
	if r.Shared {
		f[14] = 1
	}
	f = putStr(f[holdersHeadBytes:], r.Holders)
	if r.Used != 0 {
		binary.BigEndian.PutUint16(f, r.Used)
	}
	return all
}

func (r *Reply) decodeHolders(f []byte) (ok bool) {
	r.Cursor, r.Total = binary.BigEndian.Uint64(f), binary.BigEndian.Uint32(f[8:])
	r.Slots, r.Shared = binary.BigEndian.Uint16(f[12:]), f[14] == 1
	if f[14] > 1 {
		return false
	}
	if r.Holders, f, ok = readStr(f[holdersHeadBytes:]); len(f) >= 2 {
		r.Used = binary.BigEndian.Uint16(f)
	}
	for list := r.Holders; ok && len(list) > 0; {
		_, list, ok = NextHolder(list)
	}
	return ok
}
