// Package lines defines the protocol between the conformance suite and a client's driver: one JSON
// object per line. docs/internals/writing-a-client.md describes it.
package lines

// MaxBytes is the maximum length of a line. A longer one is a protocol error.
const MaxBytes = 64 << 10

// Command is a line from the suite to the driver. Op determines which fields apply.
type Command struct {
	ID int    `json:"id"`
	Op string `json:"op"` // one of the Op constants

	// For OpNew.
	Addrs   []string `json:"addrs,omitempty"`
	Options *Options `json:"options,omitempty"`

	// For OpAcquire; OpExtend uses LeaseMS too, and OpHolders and OpFollow use Key. Durations are in
	// milliseconds. A lease of 0 selects the server's default.
	Key        string `json:"key,omitempty"`
	LeaseMS    int64  `json:"lease_ms,omitempty"`
	WaitMS     *int64 `json:"wait_ms,omitempty"` // nil: unlimited; 0: do not wait
	Mode       string `json:"mode,omitempty"`    // exclusive (also if empty) or shared
	Slots      int    `json:"slots,omitempty"`
	Weight     int    `json:"weight,omitempty"`      // only if the driver lists CapabilityWeight
	AutoExtend *bool  `json:"auto_extend,omitempty"` // nil: the client's default; only if the driver lists CapabilityBlock
	Block      bool   `json:"block,omitempty"`       // only if the driver lists CapabilityBlock
	MaxHoldMS  int64  `json:"max_hold_ms,omitempty"` // only if the driver lists CapabilityMaxHold
	Bound      bool   `json:"bound,omitempty"`
	Ticket     string `json:"ticket,omitempty"` // 32 hex digits; empty: the client generates one

	// With CapabilityPools. OpDisable and OpEnable use Key too.
	Resource string `json:"resource,omitempty"` // acquire: the pattern; disable, enable: the name
	Reason   string `json:"reason,omitempty"`   // disable

	Token uint64 `json:"token,omitempty"` // extend-token, which uses Key and LeaseMS too

	Lock   int `json:"lock,omitempty"`   // release, extend, held: the id of the acquire
	Target int `json:"target,omitempty"` // cancel: the id of the acquire
}

// The values of Command.Op.
const (
	OpNew     = "new"
	OpAcquire = "acquire"
	OpRelease = "release"
	OpExtend  = "extend"
	OpCancel  = "cancel"
	OpHeld    = "held"
	OpReady   = "ready"
	OpClose   = "close"
	OpPing    = "ping"

	OpDisable = "disable" // only with CapabilityPools
	OpEnable  = "enable"  // only with CapabilityPools
)

// Optional values of Command.Op. The suite sends one only if the response to OpNew lists it in Ops,
// so that a driver never gets a command that is newer than itself.
const (
	OpExtendToken = "extend-token"
	OpHolders     = "holders"
	OpFollow      = "follow" // wait for the next state from the key's follower, which the first such command creates
)

// CapabilityWeight, in Response.Ops, says that the driver passes on Command.Weight, and reports
// slot numbers and weights.
const CapabilityWeight = "weight"

// CapabilityBackgroundRelease, in Response.Ops, says that the client continues a failed release by
// itself while the lease lasts.
const CapabilityBackgroundRelease = "background-release"

// CapabilityBlock, in Response.Ops, says that the client has the official clients' defaults for
// extension, and that the driver passes on Command.Block.
const CapabilityBlock = "block"

// CapabilityMaxHold, in Response.Ops, says that the driver passes on Command.MaxHoldMS.
const CapabilityMaxHold = "max-hold"

// CapabilityPools, in Response.Ops, says that the driver passes on Command.Resource, reports resources,
// and knows OpDisable and OpEnable.
const CapabilityPools = "pools"

// ModeShared is the Command.Mode of a shared lock.
const ModeShared = "shared"

// Options configure the client. A zero value keeps the client's default. Durations are in
// milliseconds.
type Options struct {
	Owner          string `json:"owner,omitempty"`
	AuthToken      string `json:"auth_token,omitempty"`
	PingMS         int64  `json:"ping_ms,omitempty"`
	PingTimeoutMS  int64  `json:"ping_timeout_ms,omitempty"`
	Patience       bool   `json:"patience,omitempty"`
	ReconnectMS    int64  `json:"reconnect_ms,omitempty"`
	ReleaseRetryMS int64  `json:"release_retry_ms,omitempty"`
	Follow         string `json:"follow,omitempty"` // FollowAny (also if empty) or FollowConfigured
}

// The values of Options.Follow.
const (
	FollowAny        = "any"
	FollowConfigured = "configured"
)

// Response is a line from the driver to the suite: the response to a command, or an event if Event
// is not empty.
type Response struct {
	ID      int    `json:"id,omitempty"`
	OK      bool   `json:"ok"`
	Token   uint64 `json:"token,omitempty"`
	UntilMS int64  `json:"until_ms,omitempty"` // for how many more milliseconds the lock is certainly held
	Held    bool   `json:"held,omitempty"`
	Error   string `json:"error,omitempty"` // one of the Err constants
	Code    int    `json:"code,omitempty"`  // the server's error code
	Message string `json:"message,omitempty"`

	Ops     []string `json:"ops,omitempty"`     // new: the optional commands and capabilities that the driver supports
	Holders []Holder `json:"holders,omitempty"` // holders, follow
	Total   int      `json:"total,omitempty"`   // holders, follow: the number of holders, listed or not

	// With CapabilityWeight.
	SlotNumbers []int `json:"slot_numbers,omitempty"` // acquire
	SlotsUsed   int   `json:"slots_used,omitempty"`   // holders, follow

	Resource string `json:"resource,omitempty"` // acquire, with CapabilityPools

	Event  string `json:"event,omitempty"` // one of the Event constants
	Lock   int    `json:"lock,omitempty"`  // the id of the acquire
	Reason string `json:"reason,omitempty"`
}

// Holder is one grant of a key.
type Holder struct {
	Owner string `json:"owner"`
	Value string `json:"value"`
	Token uint64 `json:"token"` // 0 if the node did not disclose it

	// With CapabilityWeight.
	Weight      int   `json:"weight,omitempty"`
	SlotNumbers []int `json:"slot_numbers,omitempty"`

	Resource string `json:"resource,omitempty"` // with CapabilityPools
}

// The values of Response.Error.
const (
	ErrNotAcquired  = "not-acquired"
	ErrCancelled    = "cancelled"
	ErrNotHeld      = "not-held"
	ErrLost         = "lost"
	ErrNoActive     = "no-active"
	ErrClosed       = "closed"
	ErrUnauthorized = "unauthorized"
	ErrMismatch     = "mismatch"
	ErrServer       = "server"
	ErrUnsupported  = "unsupported"
)

// The values of Response.Event.
const (
	EventLost      = "lost"
	EventContended = "contended"
)
