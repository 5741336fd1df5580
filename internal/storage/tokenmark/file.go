package tokenmark

import (
	"errors"
	"fmt"
	"hash/crc32"
	"os"
)

// The file is text, so that an operator can read it, and its header explains what it is.
const (
	fileHeader    = "# Holdfast's token mark: every fencing token taken so far lies below it. Do not edit or delete.\n"
	formatVersion = 1
)

func encodeMark(mark uint64) []byte {
	text := fmt.Appendf(nil, "%sversion %d\nmark %d\n", fileHeader, formatVersion, mark)
	return fmt.Appendf(text, "crc32 %08x\n", crc32.ChecksumIEEE(text))
}

// decodeMark parses a mark file. It accepts only the exact output of encodeMark.
func decodeMark(text []byte) (uint64, error) {
	var v int
	var mark uint64
	var sum uint32
	n, err := fmt.Sscanf(string(text), fileHeader+"version %d\nmark %d\ncrc32 %x\n", &v, &mark, &sum)
	switch {
	case n >= 1 && v != formatVersion:
		return 0, fmt.Errorf("is of version %d, but this program supports version %d", v, formatVersion)
	case err != nil:
		return 0, fmt.Errorf("is damaged or truncated (%d bytes)", len(text))
	case string(encodeMark(mark)) != string(text):
		return 0, errors.New("is damaged: checksum mismatch")
	}
	return mark, nil
}

// readMark returns the mark in the file, or 0 if the file does not exist. A damaged file is an
// error, never a lower mark: only an operator may decide to continue without it.
func readMark(path string) (uint64, error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("read token mark: %w", err)
	}
	mark, err := decodeMark(text)
	if err != nil {
		return 0, fmt.Errorf("token mark %s: %w; delete it if the clock was not set back "+
			"since this node last ran: tokens then start at the clock", path, err)
	}
	return mark, nil
}
