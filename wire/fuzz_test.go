package wire

import (
	"bytes"
	"errors"
	"reflect"
	"testing"
)

// seedVectors adds all golden frames to a fuzzer's corpus. More seeds are in testdata/fuzz.
func seedVectors(f *testing.F, add func(frame []byte)) {
	for _, file := range []string{"requests.json", "replies.json", "malformed.json", "malformed_replies.json", "arguments.json"} {
		for _, v := range loadVectors(f, file) {
			add(v.Hex)
		}
	}
}

// checkDecodeInvariants checks what must hold for decoding any bytes, both whole and truncated at
// the given offset.
func checkDecodeInvariants(t *testing.T, b []byte, at uint16, decode func([]byte) (int, error)) {
	n, err := decode(b)
	var fault *FrameError
	switch {
	case err != nil && (!errors.As(err, &fault) || n != 0 || fault.Detail == ""):
		t.Fatalf("Decode = %d, %v", n, err)
	case err != nil && len(fault.Key) > 0 && CheckKey(fault.Key) != nil:
		t.Fatalf("%v echoes the bad key %q", err, fault.Key)
	case err == nil && n != 0 && (n != frameEnd(b) || n > len(b) || n > 4+MaxFrameBytes):
		t.Fatalf("Decode = %d of %d bytes", n, len(b))
	case err == nil && n == 0 && len(b) >= 4+MaxFrameBytes:
		t.Fatalf("Decode waits for more than %d bytes", len(b))
	}
	if err != nil {
		answer := fault.Answer()
		checkReplyRoundTrip(t, &answer)
	}
	part := min(int(at), len(b))
	n2, err2 := decode(b[:part:part])
	if quiet := n2 == 0 && err2 == nil; !quiet && (n2 != n || !reflect.DeepEqual(err2, err)) || quiet && n > 0 && part >= n {
		t.Fatalf("Decode = %d, %v; of the first %d bytes %d, %v", n, err, part, n2, err2)
	}
}

func checkRequestRoundTrip(t *testing.T, q *Request) {
	frame := AppendRequest(nil, q)
	var r Request
	if n, err := r.Decode(frame); n != len(frame) || err != nil {
		t.Fatalf("%v: Decode = %d of %d, %v", q, n, len(frame), err)
	}
	if !reflect.DeepEqual(normalizeRequest(r), normalizeRequest(*q)) {
		t.Fatalf("%+v came back as %+v", q, r)
	}
}

func checkReplyRoundTrip(t *testing.T, p *Reply) {
	frame := AppendReply(nil, p)
	var r Reply
	if n, err := r.Decode(frame); n != len(frame) || err != nil {
		t.Fatalf("%v: Decode = %d of %d, %v", p, n, len(frame), err)
	}
	if !reflect.DeepEqual(normalizeReply(r), normalizeReply(*p)) {
		t.Fatalf("%+v came back as %+v", p, r)
	}
}

// Any input is decoded, rejected or incomplete, and a decoded request encodes to the same bytes.
func FuzzRequestDecode(f *testing.F) {
	seedVectors(f, func(frame []byte) { f.Add(frame, uint16(20)) })
	f.Fuzz(func(t *testing.T, b []byte, at uint16) {
		var r Request
		checkDecodeInvariants(t, b, at, r.Decode)
		if n, _ := r.Decode(b); n > 0 {
			checkRequestRoundTrip(t, &r)
			_ = r.String()
			if again := AppendRequest(nil, &r); !bytes.Equal(again[4:], b[4:len(again)]) {
				t.Fatalf("%x, sent on as %x", b[:n], again)
			}
		}
	})
}

func FuzzReplyDecode(f *testing.F) {
	seedVectors(f, func(frame []byte) { f.Add(frame, uint16(20)) })
	f.Fuzz(func(t *testing.T, b []byte, at uint16) {
		var r Reply
		checkDecodeInvariants(t, b, at, r.Decode)
		if n, _ := r.Decode(b); n > 0 {
			checkReplyRoundTrip(t, &r)
			_ = r.String()
			if r.Status == StatusWelcome && r.Op == OpHello && r.Features == 0 {
				return // it may have ended before fields that are always encoded
			}
			if again := AppendReply(nil, &r); !bytes.Equal(again[4:], b[4:len(again)]) {
				t.Fatalf("%x, sent on as %x", b[:n], again)
			}
		}
	})
}

// Any request that passes Check and CheckKey survives encoding and decoding.
func FuzzRequestRoundTrip(f *testing.F) {
	for _, v := range loadVectors(f, "requests.json") {
		r := v.Frame.toRequest()
		f.Add(byte(r.Op), byte(r.Flags), r.ID, r.Key, append(r.Auth, r.Resource...), r.Owner, r.Software, r.LeaseMS, r.WaitMS, r.Slots, r.Ticket[:], r.Token, r.Target)
	}
	f.Fuzz(func(t *testing.T, op, flags byte, id uint32, key, auth, owner, software []byte, lease, wait uint32, slots uint16, ticket []byte, token uint64, target uint32) {
		q := Request{Op: Op(op), Flags: Flags(flags), ID: id, Key: key}
		switch q.Op {
		case OpHello:
			q.Version, q.Auth, q.Owner, q.Software = Version, auth, owner, software
		case OpAcquire:
			q.LeaseMS, q.WaitMS, q.Slots = lease, wait, slots
			copy(q.Ticket[:], ticket)
			q.Owner, q.Resource = software, auth
			if q.Flags&FlagValue != 0 {
				q.Value = owner
			}
			if q.Flags&FlagWeight != 0 {
				q.Weight = uint16(target)
			}
		case OpHolders:
			q.After, q.WaitMS = token, wait
		case OpDisable:
			q.Resource, q.Value = auth, owner
		case OpEnable:
			q.Resource, q.Token = auth, token
		case OpRelease:
			q.Token = token
		case OpExtend:
			q.Token, q.LeaseMS = token, lease
		case OpCancel:
			q.Target = target
		}
		if q.Check() != nil || q.Op.takesKey() && CheckKey(key) != nil {
			return
		}
		checkRequestRoundTrip(t, &q)
	})
}

// Any valid reply encodes to a frame, and decodes unchanged unless a text had to be truncated.
func FuzzReplyRoundTrip(f *testing.F) {
	for _, v := range loadVectors(f, "replies.json") {
		r := v.Frame.toReply()
		f.Add(byte(r.Op), byte(r.Status), r.ID, r.Key, r.Token, r.LeaseMS, r.Waiters, byte(r.Reason), uint16(r.Code), append(r.Message, r.Resource...), r.Addr, r.Software)
	}
	f.Fuzz(func(t *testing.T, op, status byte, id uint32, key []byte, token uint64, lease, number uint32, letter byte, code uint16, text1, text2, text3 []byte) {
		if CheckKey(key) != nil {
			key = nil
		}
		p := Reply{Op: Op(op), Status: Status(status), ID: id, Key: key}
		switch kindOf(p.Op, p.Status) {
		case kindUnknown:
			return
		case kindWelcome:
			p.Version, p.Role, p.Node, p.Addr, p.MaxKey = code, Role(letter), text1, text2, code
			p.DefaultLeaseMS, p.MaxLeaseMS, p.Software, p.ActiveNode = lease, number, text3, text1
		case kindGranted:
			if p.Token, p.LeaseMS = token, lease; letter%2 == 1 {
				p.Slot, p.HasSlot = code, true
			} else {
				p.Resource = truncateText(text1, MaxResourceBytes)
			}
		case kindNotGranted:
			if len(text1) > 0 {
				p.Resource, p.DisabledFor = truncateText(text1, MaxResourceBytes), truncateText(text2, MaxReasonBytes)
			}
		case kindDisabled:
			p.Token = token
		case kindHolders, kindMoreHolders:
			p.Cursor, p.Total, p.Slots, p.Shared = token, number, code, letter%2 == 1
			p.Holders = AppendHolder(nil, &Holder{Token: token, LeaseMS: lease, Slot: code, HasSlot: true, Owner: text1, Value: text2, AgeMicros: uint64(lease),
				Resource: truncateText(text3, MaxResourceBytes)})
		case kindExtended:
			p.LeaseMS = lease
		case kindMoved, kindMovedPush:
			p.Addr, p.Node = text1, text2
		case kindError:
			p.Code, p.Message = Code(code), text1
		case kindLost:
			p.Token, p.Reason = token, Reason(letter)
		case kindContended:
			p.Token, p.Waiters = token, number
		case kindNodes:
			p.Nodes = text1
		}
		texts := len(p.Key) + len(p.Message) + len(p.Node) + len(p.Addr) + len(p.Software) + len(p.ActiveNode) + len(p.Nodes)
		if texts+emptyWelcomeBytes <= maxBodyBytes {
			checkReplyRoundTrip(t, &p)
			return
		}
		frame := AppendReply(nil, &p)
		if n, err := new(Reply).Decode(frame); n != len(frame) || err != nil {
			t.Fatalf("Decode = %d of %d, %v", n, len(frame), err)
		}
	})
}
