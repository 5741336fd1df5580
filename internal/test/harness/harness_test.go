package harness

import (
	"net"
	"os/exec"
	"slices"
	"testing"
	"time"

	"holdfast/wire"
)

// Another process may start at the same address. Resetting the counter has the same effect.
func TestReserveHostNeverRepeats(t *testing.T) {
	seen := map[string]bool{}
	for range 2 {
		hostsTried.Store(0)
		for range 300 {
			host := ReserveHost(t)
			if seen[host] {
				t.Fatalf("%s was reserved twice", host)
			}
			seen[host] = true
		}
	}
}

func TestProcessLog(t *testing.T) {
	p := Start(t, exec.Command("sh", "-c", `echo one; echo '{"msg":"two"}' >&2; printf three; exit 3`))
	p.Log.Next(t, "the JSON line", func(l Line) bool { return l.Field("msg") == "two" })
	if code := p.Wait(); code != 3 || p.Running() || p.Log.Unread() != "three\n" {
		t.Errorf("exit code %d, and %q unread", code, p.Log.Unread())
	}
}

// A frame may arrive in pieces, and a reply stays valid while later ones are read.
func TestReadReply(t *testing.T) {
	here, there := net.Pipe()
	c := NewConn(t, here)
	var frames []byte
	for _, text := range []string{"first", "other"} {
		frames = wire.AppendReply(frames, &wire.Reply{Op: wire.OpAcquire, Status: wire.StatusError, Code: wire.CodeLimit, ID: 1, Message: []byte(text)})
	}
	c.ExpectSilence(time.Millisecond)
	go func() {
		for piece := range slices.Chunk(frames, 3) {
			there.Write(piece)
		}
	}()
	if first, second := c.Read(), c.Read(); string(first.Message) != "first" || string(second.Message) != "other" {
		t.Errorf("read %q and %q", first.Message, second.Message)
	}
}
