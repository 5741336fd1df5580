package holdfasttest_test

import (
	"testing"
	"testing/synctest"

	"holdfast/client/holdfasttest"
	"holdfast/wire"
)

// A client checks a redirect's target against the cluster ID in the list, so a list that it has yet
// to receive must come first.
func TestNodeListPrecedesARedirect(t *testing.T) {
	for _, op := range []wire.Op{wire.OpAcquire, wire.OpHolders} {
		synctest.Test(t, func(t *testing.T) {
			s := holdfasttest.NewCluster(t, 2)
			nc, err := s.Dial(t.Context(), "tcp", s.Addrs()[1])
			if err != nil {
				t.Fatal(err)
			}
			defer nc.Close()
			out := wire.AppendRequest(nil, &wire.Request{Op: wire.OpHello, ID: wire.HelloID, Version: wire.Version, Options: wire.OptionNodes})
			if _, err := nc.Write(wire.AppendRequest(out, &wire.Request{Op: op, ID: 1, Key: []byte("jobs")})); err != nil {
				t.Fatal(err)
			}
			var in []byte
			var cluster string
			for r := new(wire.Reply); r.Status != wire.StatusMoved; {
				used, err := r.Decode(in)
				if in = in[used:]; err == nil && used == 0 {
					buf := make([]byte, 1024)
					used, err = nc.Read(buf)
					in = append(in, buf[:used]...)
				} else if r.Op == wire.OpNodes {
					cluster = string(r.Cluster)
				}
				if err != nil {
					t.Fatal(err)
				}
			}
			if cluster == "" {
				t.Errorf("%v: the redirect came before the list", op)
			}
		})
	}
}
