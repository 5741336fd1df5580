package wire

import "encoding/hex"

// vector is one golden frame; testdata/README.md describes the files.
type vector struct {
	Name     string       `json:"name"`
	About    string       `json:"about,omitempty"`
	Frame    *frameFields `json:"frame,omitempty"`
	Trailing hexBytes     `json:"trailing,omitempty"`
	Hex      hexBytes     `json:"hex"`
	Argument string       `json:"argument,omitempty"`
	Answer   *frameFields `json:"answer,omitempty"`
}

// frameFields is the JSON form of any decoded frame. Fields that the frame does not have are nil.
type frameFields struct {
	Op             string          `json:"op"` // the byte as one character, U+0000 to U+00FF
	Flags          *Flags          `json:"flags,omitempty"`
	Status         *string         `json:"status,omitempty"` // "" stands for 0, a push
	ID             uint32          `json:"id"`
	Key            string          `json:"key"`
	Version        *uint16         `json:"version,omitempty"`
	Auth           *hexBytes       `json:"auth,omitempty"`
	Owner          *string         `json:"owner,omitempty"`
	Role           *string         `json:"role,omitempty"`
	Node           *string         `json:"node,omitempty"`
	Active         *string         `json:"active,omitempty"`
	Token          *uint64         `json:"token,omitempty,string"`
	LeaseMS        *uint32         `json:"lease_ms,omitempty"`
	WaitMS         *uint32         `json:"wait_ms,omitempty"`
	Slots          *uint16         `json:"slots,omitempty"`
	Weight         *uint16         `json:"weight,omitempty"`
	Ticket         *hexBytes       `json:"ticket,omitempty"`
	Options        *Options        `json:"options,omitempty"`
	Target         *uint32         `json:"target,omitempty"`
	Waiters        *uint32         `json:"waiters,omitempty"`
	Reason         *string         `json:"reason,omitempty"`
	Address        *string         `json:"address,omitempty"`
	Code           *Code           `json:"code,omitempty"`
	Message        *string         `json:"message,omitempty"`
	MaxKey         *uint16         `json:"max_key,omitempty"`
	DefaultLeaseMS *uint32         `json:"default_lease_ms,omitempty"`
	MaxLeaseMS     *uint32         `json:"max_lease_ms,omitempty"`
	Software       *string         `json:"software,omitempty"`
	ActiveNode     *string         `json:"active_node,omitempty"`
	Cluster        string          `json:"cluster,omitempty"`
	Peers          string          `json:"peers,omitempty"`
	Detail         string          `json:"detail,omitempty"`
	Nodes          *string         `json:"nodes,omitempty"`
	HTTP           *string         `json:"http,omitempty"`
	Features       *Features       `json:"features,omitempty"`
	GraceMS        *uint32         `json:"grace_ms,omitempty"`
	Value          *string         `json:"value,omitempty"`
	Attempt        *uint64         `json:"attempt,omitempty,string"`
	Slot           *uint16         `json:"slot,omitempty"`
	Epoch          uint64          `json:"epoch,omitempty,string"`
	MoreSlots      []int           `json:"more_slots,omitempty"`
	After          *uint64         `json:"after,omitempty,string"`
	Cursor         *uint64         `json:"cursor,omitempty,string"`
	Total          *uint32         `json:"total,omitempty"`
	Shared         *bool           `json:"shared,omitempty"`
	Holders        *[]holderFields `json:"holders,omitempty"`
	Used           uint16          `json:"used,omitempty"`
	Resource       string          `json:"resource,omitempty"`
	DisabledFor    string          `json:"disabled_for,omitempty"`
}

type holderFields struct {
	Token     uint64  `json:"token,string"`
	LeaseMS   uint32  `json:"lease_ms"`
	Slot      *uint16 `json:"slot,omitempty"`
	Owner     string  `json:"owner"`
	Value     string  `json:"value"`
	AgeMicros uint64  `json:"age_us,omitempty"`
	MoreSlots []int   `json:"more_slots,omitempty"`
	Resource  string  `json:"resource,omitempty"`
}

func unpackSlots(more []byte) []int { return append([]int(nil), SlotNumbers(0, more)[1:]...) }

func packSlots(numbers []int) (more []byte) {
	for _, n := range numbers {
		more = append(more, byte(n>>8), byte(n))
	}
	return more
}

func slotIf(has bool, slot uint16) *uint16 {
	if !has {
		return nil
	}
	return &slot
}

func holdersOf(list []byte) *[]holderFields {
	all := []holderFields{}
	for h, rest, ok := NextHolder(list); ok; h, rest, ok = NextHolder(rest) {
		all = append(all, holderFields{h.Token, h.LeaseMS, slotIf(h.HasSlot, h.Slot), string(h.Owner), string(h.Value), h.AgeMicros, unpackSlots(h.MoreSlots), string(h.Resource)})
	}
	return &all
}

func listOf(holders *[]holderFields) []byte {
	if holders == nil {
		return nil
	}
	list := []byte{}
	for _, h := range *holders {
		list = AppendHolder(list, &Holder{h.Token, h.LeaseMS, derefOrZero(h.Slot), h.Slot != nil, []byte(h.Owner), []byte(h.Value), h.AgeMicros, packSlots(h.MoreSlots), []byte(h.Resource)})
	}
	return list
}

type hexBytes []byte

func (h hexBytes) MarshalText() ([]byte, error) { return []byte(hex.EncodeToString(h)), nil }

func (h *hexBytes) UnmarshalText(b []byte) (err error) {
	*h, err = hex.DecodeString(string(b))
	return err
}

func stringPtr(b []byte) *string { s := string(b); return &s }

// letterOf and byteOf convert a status, role or reason to a string and back. 0 is "".
func letterOf[B ~byte](b B) *string {
	if b == 0 {
		return stringPtr(nil)
	}
	return stringPtr([]byte{byte(b)})
}

func byteOf(s *string) byte {
	if derefOrZero(s) == "" {
		return 0
	}
	return (*s)[0]
}

func derefOrZero[T any](p *T) (v T) {
	if p != nil {
		v = *p
	}
	return v
}

func bytesOf(s *string) []byte { return []byte(derefOrZero(s)) }

func requestFields(r *Request) *frameFields {
	f := &frameFields{Op: string(rune(r.Op)), Flags: &r.Flags, ID: r.ID, Key: string(r.Key), Resource: string(r.Resource)}
	switch r.Op {
	case OpHello:
		f.Version, f.Auth, f.Owner, f.Software = &r.Version, (*hexBytes)(&r.Auth), stringPtr(r.Owner), stringPtr(r.Software)
	case OpAcquire:
		ticket := hexBytes(r.Ticket[:])
		f.LeaseMS, f.WaitMS, f.Slots, f.Ticket = &r.LeaseMS, &r.WaitMS, &r.Slots, &ticket
		if r.Flags&FlagValue != 0 {
			f.Value = stringPtr(r.Value)
		}
		if r.Flags&FlagWeight != 0 {
			f.Weight = &r.Weight
		}
		if r.Attempt != 0 {
			f.Attempt, f.Epoch = &r.Attempt, r.Epoch
		}
		if len(r.Owner) > 0 {
			f.Owner = stringPtr(r.Owner)
		}
	case OpHolders:
		f.After, f.WaitMS = &r.After, &r.WaitMS
	case OpDisable:
		f.DisabledFor = string(r.Value)
	case OpRelease, OpEnable:
		f.Token = &r.Token
	case OpExtend:
		f.Token, f.LeaseMS = &r.Token, &r.LeaseMS
	case OpCancel:
		f.Target = &r.Target
	}
	if r.Options != 0 {
		f.Options = &r.Options
	}
	return f
}

func (f *frameFields) toRequest() *Request {
	r := &Request{
		Op: Op([]rune(f.Op)[0]), Flags: derefOrZero(f.Flags), ID: f.ID, Key: []byte(f.Key),
		Version: derefOrZero(f.Version), Auth: derefOrZero(f.Auth), Owner: bytesOf(f.Owner), Software: bytesOf(f.Software),
		LeaseMS: derefOrZero(f.LeaseMS), WaitMS: derefOrZero(f.WaitMS), Slots: derefOrZero(f.Slots), Token: derefOrZero(f.Token), Target: derefOrZero(f.Target),
		Options: derefOrZero(f.Options), Value: bytesOf(f.Value), After: derefOrZero(f.After), Attempt: derefOrZero(f.Attempt), Epoch: f.Epoch,
		Weight: derefOrZero(f.Weight), Resource: []byte(f.Resource),
	}
	if r.Op == OpDisable {
		r.Value = []byte(f.DisabledFor)
	}
	if f.Ticket != nil {
		r.Ticket = Ticket(*f.Ticket)
	}
	return r
}

func replyFields(r *Reply) *frameFields {
	f := &frameFields{Op: string(rune(r.Op)), Status: letterOf(r.Status), ID: r.ID, Key: string(r.Key), Cluster: string(r.Cluster), Peers: string(r.Peers), Epoch: r.Epoch,
		MoreSlots: unpackSlots(r.MoreSlots), Used: r.Used, Detail: string(r.Detail), Resource: string(r.Resource), DisabledFor: string(r.DisabledFor)}
	switch kindOf(r.Op, r.Status) {
	case kindWelcome:
		f.Version, f.Role, f.Node, f.Active = &r.Version, letterOf(r.Role), stringPtr(r.Node), stringPtr(r.Addr)
		f.MaxKey, f.DefaultLeaseMS, f.MaxLeaseMS = &r.MaxKey, &r.DefaultLeaseMS, &r.MaxLeaseMS
		f.Software, f.ActiveNode = stringPtr(r.Software), stringPtr(r.ActiveNode)
		f.HTTP, f.Features, f.GraceMS = stringPtr(r.HTTP), &r.Features, &r.GraceMS
	case kindGranted:
		f.Token, f.LeaseMS, f.Slot = &r.Token, &r.LeaseMS, slotIf(r.HasSlot, r.Slot)
	case kindHolders, kindMoreHolders:
		f.Cursor, f.Total, f.Slots, f.Shared, f.Holders = &r.Cursor, &r.Total, &r.Slots, &r.Shared, holdersOf(r.Holders)
	case kindDisabled:
		f.Token = &r.Token
	case kindExtended:
		f.LeaseMS = &r.LeaseMS
	case kindMoved, kindMovedPush:
		f.Address, f.Node = stringPtr(r.Addr), stringPtr(r.Node)
	case kindError:
		f.Code, f.Message = &r.Code, stringPtr(r.Message)
	case kindLost:
		f.Token, f.Reason = &r.Token, letterOf(r.Reason)
	case kindContended:
		f.Token, f.Waiters = &r.Token, &r.Waiters
	case kindNodes:
		f.Nodes = stringPtr(r.Nodes)
	}
	return f
}

func (f *frameFields) toReply() *Reply {
	addr := f.Active
	if addr == nil {
		addr = f.Address
	}
	var http, nodes, cluster []byte
	if f.Cluster != "" {
		cluster = []byte(f.Cluster)
	}
	if f.Nodes != nil {
		nodes = bytesOf(f.Nodes)
	}
	if derefOrZero(f.HTTP) != "" {
		http = bytesOf(f.HTTP)
	}
	return &Reply{
		Op: Op([]rune(f.Op)[0]), Status: Status(byteOf(f.Status)), ID: f.ID, Key: []byte(f.Key),
		Token: derefOrZero(f.Token), LeaseMS: derefOrZero(f.LeaseMS), Waiters: derefOrZero(f.Waiters), Reason: Reason(byteOf(f.Reason)),
		Code: derefOrZero(f.Code), Message: bytesOf(f.Message), Addr: bytesOf(addr), Node: bytesOf(f.Node),
		Version: derefOrZero(f.Version), Role: Role(byteOf(f.Role)), MaxKey: derefOrZero(f.MaxKey),
		DefaultLeaseMS: derefOrZero(f.DefaultLeaseMS), MaxLeaseMS: derefOrZero(f.MaxLeaseMS),
		Software: bytesOf(f.Software), ActiveNode: bytesOf(f.ActiveNode),
		Nodes: nodes, Cluster: cluster, Peers: append([]byte(nil), f.Peers...), HTTP: http, Features: derefOrZero(f.Features), GraceMS: derefOrZero(f.GraceMS),
		HasSlot: f.Slot != nil, Slot: derefOrZero(f.Slot), Cursor: derefOrZero(f.Cursor), Total: derefOrZero(f.Total),
		Slots: derefOrZero(f.Slots), Shared: derefOrZero(f.Shared), Holders: listOf(f.Holders), Epoch: f.Epoch,
		MoreSlots: packSlots(f.MoreSlots), Used: f.Used, Detail: append([]byte(nil), f.Detail...),
		Resource: []byte(f.Resource), DisabledFor: []byte(f.DisabledFor),
	}
}
