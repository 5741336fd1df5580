//go:build linux && !maclogic

package child

import (
	"encoding/gob"
	"testing"

	"golang.org/x/sys/unix"
)

// The types here are the messages of 0.2.4, whose run asks for a kind of event that no longer exists.
func TestGuardianServesAnOlderRun(t *testing.T) {
	type command struct {
		Path, Marker string
		Args         []string
	}
	type request struct {
		Command     command
		Deadline    struct{ Term, Kill int64 }
		ReportFound bool
	}
	type control struct {
		Signal int64
		All    bool
	}
	type event struct {
		Found     bool
		Exited    struct{ Code, Signal int64 }
		Remaining map[int]int64
	}
	guardian, socket, err := startGuardian(polling, newMarker())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { <-guardian.Gone() }()
	defer socket.Close()
	in, out := gob.NewDecoder(socket), gob.NewEncoder(socket)
	out.Encode(request{Command: command{"/bin/sleep", newMarker(), []string{"sleep", "20"}}, ReportFound: true})
	var started struct{ PID int }
	if err := in.Decode(&started); err != nil || started.PID == 0 {
		t.Fatalf("the response is %+v; error %v", started, err)
	}
	out.Encode(control{Signal: int64(unix.SIGTERM), All: true})
	var first event
	if err := in.Decode(&first); err != nil || first.Found || first.Exited.Signal != int64(unix.SIGTERM) {
		t.Errorf("the first event is %+v; error %v", first, err)
	}
}
