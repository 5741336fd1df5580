package main

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"

	"holdfast/cmd/holdfast/internal/cli"
	"holdfast/internal/test/fakeserver"
	"holdfast/wire"
)

func TestPingTable(t *testing.T) {
	t.Parallel()
	s := startServer(t, "HOLDFAST_NODE=n1")
	o := s.runCLI("ping", "-c", "2", "-i", "1ms")
	want := regexp.MustCompile(`^ADDRESS +NODE +ROLE +SOFTWARE +ANSWERED +MIN +AVG +MAX
` + regexp.QuoteMeta(s.nativeAddr) + ` +n1 +active +holdfastd/v1\.2\.3-test +2/2 +\S+[µm]s +\S+[µm]s +\S+[µm]s
$`)
	if o.code != 0 || o.stderr != "" || !want.MatchString(o.stdout) {
		t.Errorf("%+v", o)
	}
}

// A dead node or a standby does not affect the results for the other addresses.
func TestPingSeveralAddresses(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	standby := fakeserver.New("fake")
	standby.Role, standby.Node, standby.Active = wire.RoleStandby, "n2", "10.0.0.1:7620"
	addr := standby.Start(t)
	dead := startServer(t)
	dead.process.Kill()
	o := s.runCLI("ping", "--addr", strings.Join([]string{dead.nativeAddr, addr, s.nativeAddr}, ","), "-c", "1", "-o", "json")
	var got []cli.PingResult
	if err := json.Unmarshal([]byte(o.stdout), &got); err != nil {
		t.Fatal(err, o)
	}
	if o.code != exitProblemFound || len(got) != 3 || !strings.Contains(o.stderr, dead.nativeAddr+": connect: connection refused") {
		t.Fatalf("%+v", o)
	}
	if r := got[0]; r.Addr != dead.nativeAddr || r.Error != "connect: connection refused" || r.Answered != 0 {
		t.Errorf("dead: %+v", r)
	}
	if r := got[1]; r.Role != "standby" || r.Node != "n2" || r.Active != "10.0.0.1:7620" || r.Software != "fake" || r.Answered != 1 {
		t.Errorf("standby: %+v", r)
	}
	if r := got[2]; r.Role != "active" || r.Answered != 1 || r.Min <= 0 || r.Min > r.Avg || r.Avg > r.Max {
		t.Errorf("active: %+v", r)
	}
}

func TestPingWithoutPong(t *testing.T) {
	t.Parallel() // waits for the ping timeout
	noPongs := fakeserver.New("fake")
	noPongs.Hook = func(_ *fakeserver.Conn, r *wire.Request) bool { return r.Op == wire.OpPing }
	o := runCLI(t.Context(), nil, "ping", "--addr", noPongs.Start(t))
	if o.code != exitProblemFound || !strings.Contains(o.stderr, "ping 1: read: i/o timeout") || !strings.Contains(o.stdout, " 0/1 ") {
		t.Errorf("%+v", o)
	}
}

func TestPingUsage(t *testing.T) {
	for _, args := range [][]string{{"-c", "0"}, {"-i", "-1s"}, {"extra"}, {"-o", "yaml"}} {
		if o := runCLI(t.Context(), nil, append([]string{"ping"}, args...)...); o.code != exitFailure || o.stderr == "" || o.stdout != "" {
			t.Errorf("%v: %+v", args, o)
		}
	}
}

func TestHelloNamesTheVersion(t *testing.T) {
	t.Parallel()
	s := fakeserver.New("n1")
	runCLI(t.Context(), nil, "ping", "-c1", "--addr", s.Start(t))
	want := "holdfast/" + strings.Fields(runCLI(t.Context(), nil, "version").stdout)[1]
	if hellos := s.Requests(wire.OpHello); len(hellos) != 1 || string(hellos[0].Software) != want {
		t.Errorf("%+v; want one from %s", hellos, want)
	}
}
