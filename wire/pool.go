package wire

import "bytes"

// The limits of a pool.
const (
	MaxResourceBytes = 128 // of a resource's name
	MaxReasonBytes   = 256 // of the reason for a disabling
)

// CheckResource returns an *ArgumentError unless name is 1 to MaxResourceBytes bytes of valid UTF-8
// without "*" and control characters.
func CheckResource(name []byte) error {
	if err := checkRequiredText("resource", name, MaxResourceBytes); err != nil {
		return err
	}
	if bytes.ContainsRune(name, '*') {
		return argumentErrorf(`resource: a name cannot contain "*"; only the pattern of an acquire may end with it`)
	}
	return nil
}

// CheckPattern returns an *ArgumentError unless pattern is a resource's name, a name followed by "*",
// or "*" alone.
func CheckPattern(pattern []byte) error {
	if string(pattern) == "*" {
		return nil
	}
	return CheckResource(bytes.TrimSuffix(pattern, []byte("*")))
}

// CheckReason returns an *ArgumentError unless reason is 1 to MaxReasonBytes bytes of valid UTF-8
// without control characters.
func CheckReason(reason []byte) error { return checkRequiredText("reason", reason, MaxReasonBytes) }

func checkRequiredText(argument string, text []byte, limit int) error {
	if len(text) == 0 || len(text) > limit {
		return argumentErrorf("%s: %d bytes; must be 1 to %d", argument, len(text), limit)
	}
	if !isText(text) {
		return argumentErrorf("%s: %s; must be valid UTF-8 without control characters", argument, describeBadText(text))
	}
	return nil
}

// checkPoolAcquire validates an acquire that has a Resource.
func (r *Request) checkPoolAcquire() error {
	if r.Slots > 1 || r.Flags&(FlagWeight|FlagResize|FlagShared|FlagContended) != 0 {
		return argumentErrorf("resource: cannot be combined with slots, a weight, resize, shared mode or notices of contention")
	}
	return CheckPattern(r.Resource)
}

// checkPoolChange validates a disable or an enable.
func (r *Request) checkPoolChange() error {
	if err := CheckResource(r.Resource); err != nil || r.Op == OpEnable {
		return err
	}
	return CheckReason(r.Value)
}
