package wire

import "unicode/utf8"

// Check validates the arguments of r. Its error is an *ArgumentError, which a server
// reports as error 4. Servers call it after Decode and clients before AppendRequest,
// so it also refuses a hello that is too long for a frame. It checks neither the key's
// characters (see CheckKey) nor limits that the server configures.
func (r *Request) Check() error {
	if unknown := r.Flags &^ r.Op.knownFlags(); unknown != 0 {
		return argumentErrorf("flags: unknown bits 0x%02x; %v knows 0x%02x", byte(unknown), r.Op, byte(r.Op.knownFlags()))
	}
	if !r.Op.takesKey() {
		return r.checkKeyless()
	}
	if len(r.Key) == 0 || len(r.Key) > MaxKeyBytes {
		return argumentErrorf("key: %d bytes; must be 1 to %d", len(r.Key), MaxKeyBytes)
	}
	if r.Op == OpAcquire {
		return r.checkAcquire()
	}
	if r.Op == OpDisable || r.Op == OpEnable {
		return r.checkPoolChange()
	}
	if r.Op == OpHolders && r.ID == 0 {
		return argumentErrorf("id: 0; a holders request needs an id, because it is answered out of order")
	}
	return nil
}

func (r *Request) checkKeyless() error {
	if len(r.Key) > 0 {
		return argumentErrorf("key: %d bytes; a %v has none", len(r.Key), r.Op)
	}
	switch r.Op {
	case OpPing:
		return nil
	case OpCancel:
		if r.Target == 0 {
			return argumentErrorf("target: 0; must be the id of a pending acquire, 1 to 4294967295")
		}
		return nil
	case OpHello:
		return r.checkHello()
	}
	return argumentErrorf("op: 0x%02x; must be H, A, R, E, C, P, Q, D or U", byte(r.Op))
}

// knownFlags returns the flags that are valid for requests of this op.
func (o Op) knownFlags() Flags {
	switch o {
	case OpAcquire:
		return 0xFF
	case OpHolders:
		return FlagFollow | FlagOwn
	case OpPing:
		return FlagEcho
	}
	return 0
}

func (r *Request) checkAcquire() error {
	if len(r.Resource) > 0 {
		if err := r.checkPoolAcquire(); err != nil {
			return err
		}
	}
	if r.Flags&FlagShared != 0 && r.Slots > 1 {
		return argumentErrorf("slots: %d with SHARED; must be 0 or 1", r.Slots)
	}
	if r.Flags&FlagRetry != 0 && r.Ticket.IsZero() {
		return argumentErrorf("ticket: zero with RETRY; must be the %d random bytes of the attempt that is repeated", TicketBytes)
	}
	if r.Flags&(FlagShared|FlagResize) == FlagShared|FlagResize {
		return argumentErrorf("flags: RESIZE with SHARED; only a semaphore or an exclusive lock can be resized")
	}
	if err := r.checkWeight(); err != nil {
		return err
	}
	if len(r.Owner) > 0 {
		if err := CheckOwner(r.Owner); err != nil {
			return err
		}
	}
	if len(r.Value) == 0 {
		return nil
	}
	if r.Flags&FlagValue == 0 {
		return argumentErrorf("value: without the flag VALUE it would not be sent")
	}
	return CheckValue(r.Value)
}

func (r *Request) checkWeight() error {
	switch {
	case r.Flags&FlagWeight != 0:
		return CheckWeight(int(r.Weight), int(r.Slots), r.Flags&FlagShared != 0)
	case r.Weight > 1:
		return argumentErrorf("weight: without the flag WEIGHT it would not be sent")
	}
	return nil
}

// CheckWeight returns an *ArgumentError unless an acquire with that many slots and that mode can
// have that weight.
func CheckWeight(weight, slots int, shared bool) error {
	switch {
	case weight < 1 || weight > MaxWeight:
		return argumentErrorf("weight: must be 1 to %d, not %d", MaxWeight, weight)
	case weight > 1 && shared:
		return argumentErrorf("weight: a shared lock has no slots to take; use a semaphore")
	case weight > max(slots, 1):
		return argumentErrorf("weight: %d is more than slots, which is %d, so it could never be granted", weight, max(slots, 1))
	}
	return nil
}

// CheckValue returns an *ArgumentError unless value is at most MaxValueBytes of valid UTF-8. The
// error does not contain the value.
func CheckValue(value []byte) error {
	if len(value) > MaxValueBytes {
		return argumentErrorf("value: %d bytes; must be at most %d", len(value), MaxValueBytes)
	}
	if !utf8.Valid(value) {
		return argumentErrorf("value: not valid UTF-8")
	}
	return nil
}

// CheckOwner returns an *ArgumentError unless owner is at most MaxOwnerBytes of valid UTF-8 without
// control characters.
func CheckOwner(owner []byte) error {
	if len(owner) > MaxOwnerBytes {
		return argumentErrorf("owner: %d bytes; must be at most %d", len(owner), MaxOwnerBytes)
	}
	if !isText(owner) {
		return argumentErrorf("owner: %s; must be valid UTF-8 without control characters", describeBadText(owner))
	}
	return nil
}

func (r *Request) checkHello() error {
	if r.Version != Version {
		return argumentErrorf("version: %d; must be %d", r.Version, Version)
	}
	if err := CheckOwner(r.Owner); err != nil {
		return err
	}
	if !isText(r.Software) {
		return argumentErrorf("software: %s; must be valid UTF-8 without control characters", describeBadText(r.Software))
	}
	if n := r.helloBytes(); n > maxBodyBytes {
		return argumentErrorf("auth and software: %d and %d bytes; all fields of a hello must be at most %d together, and these are %d",
			len(r.Auth), len(r.Software), maxBodyBytes, n)
	}
	return nil
}

// CheckKey returns an *ArgumentError unless key is 1 to MaxKeyBytes bytes of valid
// UTF-8 without control characters. It does not retain key, so CheckKey([]byte(s))
// does not copy s.
func CheckKey(key []byte) error {
	if len(key) == 0 || len(key) > MaxKeyBytes {
		return argumentErrorf("key: %d bytes; must be 1 to %d", len(key), MaxKeyBytes)
	}
	if !isText(key) {
		return argumentErrorf("key: %s; must be valid UTF-8 without control characters", describeBadText(key))
	}
	return nil
}
