package wire

import "encoding/binary"

// SlotNumbers returns all slot numbers of a grant in ascending order, given the Slot and MoreSlots
// of a Reply or a Holder that has HasSlot. Their count is the grant's weight.
func SlotNumbers(lowest uint16, more []byte) []int {
	numbers := append(make([]int, 0, 1+len(more)/2), int(lowest))
	for ; len(more) >= 2; more = more[2:] {
		numbers = append(numbers, int(binary.BigEndian.Uint16(more)))
	}
	return numbers
}

// readResource returns the optional resource that follows an empty list of slot numbers at the start of f.
func readResource(f []byte) []byte {
	if len(f) < 2 || binary.BigEndian.Uint16(f) != 0 {
		return nil
	}
	return readOptionalStr(f[2:])
}

// readMoreSlots returns the optional list of slot numbers at the start of f. It returns nil if there
// is none, or if the bytes are not such a list.
func readMoreSlots(f []byte) []byte {
	if more := readOptionalStr(f); len(more)%2 == 0 && len(more) < 2*MaxWeight {
		return more
	}
	return nil
}
