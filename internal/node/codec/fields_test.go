package codec

import (
	"reflect"
	"slices"
	"strconv"
	"testing"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/replica"
)

// unusedFields lists, for each kind of event that describes a holder or waiter, the fields of
// locks.Event that it does not use, each with the reason.
var unusedFields = map[locks.EventKind]map[string]string{
	locks.EventGrant: {
		"Wait":   "only waiters have it",
		"Reason": "only for the end of a claim",
		"Index":  "not about a claim",
		"List":   "not about a claim",
	},
	locks.EventEnqueue: {
		"Token":     "only holders have it",
		"Slot":      "only holders have it",
		"MoreSlots": "only holders have it",
		"Overdue":   "only holders have it",
		"Waited":    "only holders have it",
		"Reason":    "only for the end of a claim",
		"Index":     "not about a claim",
		"List":      "not about a claim",
	},
	locks.EventExtend: {
		"Slots":     "set by the grant",
		"Slot":      "set by the grant",
		"Weight":    "set by the grant",
		"MoreSlots": "set by the grant",
		"Ticket":    "set by the grant",
		"Origin":    "set by the grant",
		"Age":       "set by the grant",
		"Waited":    "set by the grant",
		"Wait":      "only waiters have it",
		"Reason":    "only for the end of a claim",
		"Index":     "not about a claim",
		"List":      "not about a claim",
	},
}

// Every field of an event is in unusedFields, or survives its encoding and then a snapshot of the
// table that applied it. The journal, the Raft log and the peer links hold these encodings as opaque
// bytes, so this is the path of a holder or waiter through two restarts.
func TestEventFieldsAreStored(t *testing.T) {
	// All flags that an event may have, including any that a wider type adds.
	const flags = ^(locks.Try | locks.Retry)
	const holder, waiter = flags &^ locks.TicketUnsent, flags &^ (locks.Unclaimed | locks.Final)

	// Some fields exclude each other, so each kind has two events.
	for name, tc := range map[string]struct {
		kind   locks.EventKind
		adjust func(*locks.Event)
	}{
		"semaphore holder": {locks.EventGrant, func(e *locks.Event) {
			e.Flags, e.Slots, e.Weight, e.Slot, e.MoreSlots, e.Overdue = holder&^locks.Shared, 300, 3, 2, "\x00\x05\x01\x00", 0
		}},
		"overdue shared holder": {locks.EventGrant, func(e *locks.Event) {
			e.Flags, e.Slots, e.Weight, e.Slot, e.MoreSlots, e.Lease = holder, 1, 0, 0, "", 0
		}},
		"semaphore waiter": {locks.EventEnqueue, func(e *locks.Event) { e.Flags, e.Weight = waiter&^locks.Shared, 2 }},
		"shared waiter":    {locks.EventEnqueue, func(e *locks.Event) { e.Flags, e.Slots, e.Weight = waiter, 1, 0 }},
		"holder of a resource": {locks.EventGrant, func(e *locks.Event) {
			e.Flags, e.Slots, e.Weight, e.Slot, e.MoreSlots, e.Overdue = locks.Bound, 1, 0, 0, "", 0
		}},
		"waiter for a resource": {locks.EventEnqueue, func(e *locks.Event) { e.Flags, e.Slots, e.Weight = locks.Bound, 1, 0 }},
		"extension":             {locks.EventExtend, func(e *locks.Event) { e.Flags, e.Overdue = holder, 0 }},
		"overdue extension":     {locks.EventExtend, func(e *locks.Event) { e.Flags, e.Lease = holder, 0 }},
	} {
		t.Run(name, func(t *testing.T) {
			var want locks.Event
			fields := reflect.ValueOf(&want).Elem()
			fill(t, fields, new(0))
			for name := range unusedFields[tc.kind] {
				fields.FieldByName(name).SetZero()
			}
			want.Kind = tc.kind
			tc.adjust(&want)
			if want.Origin != nil && want.Flags&locks.Contended != 0 { // which no claim of a resource has
				want.Origin.Resource = ""
			}

			roundTrip := func(events ...locks.Event) []locks.Event {
				return new(Decoder).decodeAll(t, new(Encoder).Encode(events))
			}
			expect := func(path string, events []locks.Event) {
				t.Helper()
				i := slices.IndexFunc(events, func(e locks.Event) bool { return e.Kind == want.Kind })
				if i < 0 {
					t.Fatalf("%s loses the event", path)
				}
				for field, got := range reflect.ValueOf(events[i]).Fields() {
					if g, w := got.Interface(), fields.FieldByIndex(field.Index).Interface(); !reflect.DeepEqual(g, w) {
						t.Fatalf("%s changes Event.%s from %+v to %+v: carry it over, or add it to unusedFields with a reason", path, field.Name, w, g)
					}
				}
			}
			decoded := roundTrip(want)
			expect("the codec", decoded)
			if tc.kind == locks.EventExtend { // a snapshot has it as part of the grant
				return
			}

			const now = locks.Time(time.Hour)
			table := locks.New(locks.DefaultConfig())
			if !table.Apply(now, &decoded[0]) {
				t.Fatalf("Apply refuses %+v: adjust the event", decoded[0])
			}
			var snapshot locks.Effects
			table.Snapshot(now, 0, 1<<30, &snapshot)
			expect("Table.Apply or Table.Snapshot", roundTrip(snapshot.Events...))
		})
	}
}

func TestListFieldsAreStored(t *testing.T) {
	want := locks.Event{Kind: locks.EventList, Key: []byte("lab")}
	fill(t, reflect.ValueOf(&want.Origin).Elem(), new(0))
	fill(t, reflect.ValueOf(&want.List).Elem(), new(100))
	want.List.Resources = append(want.List.Resources, locks.Resource{Name: "enabled", Added: 8}, locks.Resource{Name: "removed"})
	for _, want.List.Op = range listOps {
		run := new(Encoder).Encode([]locks.Event{want})
		if got := new(Decoder).decodeAll(t, run); !reflect.DeepEqual(got, []locks.Event{want}) {
			t.Errorf("decoded %+v, want %+v", got[0].List, want.List)
		}
		event, _, _ := replica.NextEvent(run)
		for length := range len(event) {
			if ok, _ := new(Decoder).decodeEvent(event[:length], new(locks.Event)); ok {
				t.Errorf("the first %d of %d bytes decode", length, len(event))
			}
		}
	}
}

// fill sets everything in v to a value other than zero. It numbers the values with *count, so that
// fields that are swapped differ.
func fill(t *testing.T, v reflect.Value, count *int) {
	*count++
	switch {
	case v.Type() == reflect.TypeFor[time.Duration]():
		v.SetInt(int64(*count) * int64(time.Second))
	case v.CanInt() || v.CanUint() || v.CanFloat():
		v.Set(reflect.ValueOf(*count).Convert(v.Type()))
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.Kind() == reflect.String:
		v.SetString("text " + strconv.Itoa(*count))
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(t, v.Elem(), count)
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		fallthrough
	case v.Kind() == reflect.Array:
		for i := range v.Len() {
			fill(t, v.Index(i), count)
		}
	case v.Kind() == reflect.Struct:
		for _, field := range v.Fields() {
			fill(t, field, count)
		}
	default:
		t.Fatalf("fill has no value for the type %v: add one", v.Type())
	}
}
