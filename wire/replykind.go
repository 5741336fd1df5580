package wire

// replyKind is the meaning of an op and a status together. It determines which fields follow.
type replyKind uint8

const (
	kindUnknown replyKind = iota
	kindWelcome
	kindGranted
	kindNotGranted
	kindWithdrawn // an acquire was cancelled
	kindReleased
	kindExtended
	kindNotHolder
	kindCancelled // a cancel succeeded
	kindNothingPending
	kindPong
	kindHolders
	kindMoreHolders
	kindDone     // a disable or an enable succeeded
	kindDisabled // an enable has found a disabling
	kindMoved
	kindError
	kindLost
	kindMovedPush
	kindContended
	kindNodes
	kindChallenge
	kindUnknownPush // clients ignore it
	numKinds
)

// minWelcomeBytes is the size of a welcome whose texts are all empty.
const minWelcomeBytes = 2 + 1 + 2 + 2 + 2 + 4 + 4 + 2 + 2

// replyKinds gives the name of each kind and the minimum size of its fields.
var replyKinds = [numKinds]struct {
	name     string
	minBytes int
}{
	kindUnknown:        {"unknown", 0},
	kindWelcome:        {"welcome", minWelcomeBytes},
	kindGranted:        {"granted", 8 + 4},
	kindNotGranted:     {"not granted", 0},
	kindWithdrawn:      {"withdrawn", 0},
	kindReleased:       {"released", 0},
	kindExtended:       {"extended", 4},
	kindNotHolder:      {"not holder", 0},
	kindCancelled:      {"cancelled", 0},
	kindNothingPending: {"nothing pending", 0},
	kindPong:           {"pong", 0},
	kindHolders:        {"listed", holdersHeadBytes + 2},
	kindMoreHolders:    {"partly listed", holdersHeadBytes + 2},
	kindDone:           {"done", 0},
	kindDisabled:       {"disabled", 8},
	kindMoved:          {"moved", 2 + 2},
	kindError:          {"error", 2 + 2},
	kindLost:           {"lost", 8 + 1},
	kindMovedPush:      {"node moved", 2 + 2},
	kindContended:      {"contended", 8 + 4},
	kindNodes:          {"nodes", 2},
	kindChallenge:      {"challenge", 0},
	kindUnknownPush:    {"unknown push", 0},
}

// kindOf returns the kind for an op and a status. Any op may be answered with an error, even an
// unknown one.
func kindOf(op Op, status Status) replyKind {
	switch status {
	case StatusError:
		return kindError
	case StatusPush:
		return pushKind(op)
	}
	switch op {
	case OpAcquire:
		return acquireKind(status)
	case OpRelease, OpExtend:
		return releaseOrExtendKind(op, status)
	case OpHolders:
		return holdersKind(status)
	case OpDisable, OpEnable:
		return poolChangeKind(op, status)
	case OpCancel:
		switch status {
		case StatusCancelled:
			return kindCancelled
		case StatusNone:
			return kindNothingPending
		}
	case OpPing:
		if status == StatusPong {
			return kindPong
		}
	case OpHello:
		if status == StatusWelcome {
			return kindWelcome
		}
	}
	return kindUnknown
}

func acquireKind(status Status) replyKind {
	switch status {
	case StatusGranted:
		return kindGranted
	case StatusNotGranted:
		return kindNotGranted
	case StatusCancelled:
		return kindWithdrawn
	case StatusMoved:
		return kindMoved
	}
	return kindUnknown
}

func holdersKind(status Status) replyKind {
	switch status {
	case StatusHolders:
		return kindHolders
	case StatusMoreHolders:
		return kindMoreHolders
	case StatusMoved:
		return kindMoved
	}
	return kindUnknown
}

// releaseOrExtendKind is kindOf for a release or an extend.
func releaseOrExtendKind(op Op, status Status) replyKind {
	switch {
	case status == StatusReleased && op == OpRelease:
		return kindReleased
	case status == StatusExtended && op == OpExtend:
		return kindExtended
	case status == StatusNone:
		return kindNotHolder
	case status == StatusMoved:
		return kindMoved
	}
	return kindUnknown
}

func poolChangeKind(op Op, status Status) replyKind {
	switch {
	case status == StatusDone:
		return kindDone
	case status == StatusDisabled && op == OpEnable:
		return kindDisabled
	case status == StatusMoved:
		return kindMoved
	}
	return kindUnknown
}

func pushKind(op Op) replyKind {
	switch op {
	case OpLost:
		return kindLost
	case OpMoved:
		return kindMovedPush
	case OpContended:
		return kindContended
	case OpNodes:
		return kindNodes
	case OpPing:
		return kindChallenge
	}
	return kindUnknownPush
}
