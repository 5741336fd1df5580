package client

import (
	"errors"
	"strings"
	"testing"
	"time"

	"holdfast/internal/clientside/outage"
	"holdfast/internal/test/fakeserver"
	"holdfast/wire"
)

// separate makes the last node the active one of a cluster of its own.
func (h *harness) separate() (other *fakeserver.Server, addr string) {
	other = h.nodes[len(h.nodes)-1]
	other.Table, other.Cluster = fakeserver.NewTable(), "theirs"
	other.SetRole(wire.RoleActive, "", "")
	return other, other.Node + ":7620"
}

func TestNewClientRefusesEveryCallToTwoClusters(t *testing.T) {
	for name, call := range firstCalls {
		t.Run(name, func(t *testing.T) {
			inBubble(t, 2, func(h *harness) {
				other, _ := h.separate()
				other.Latency = 100 * time.Millisecond
				err := call(h.Context(), h.dial())
				const want = `no active node: n2:7620: node "n2" there and node "n1" at n1:7620 belong to two clusters (IDs "theirs" and "ours"): list the addresses of one cluster only`
				if !errors.Is(err, outage.ErrTwoClusters) || !strings.HasSuffix(err.Error(), want) {
					h.Errorf("got %v", err)
				}
				if requests := h.nodes[0].Requests(wire.OpAcquire, wire.OpExtend, wire.OpHolders); len(requests) > 0 {
					h.Errorf("sent %v", requests)
				}
			})
		})
	}
}

func TestLocksOutlastAFailoverBesideASecondCluster(t *testing.T) {
	inBubble(t, 3, func(h *harness) {
		other, addr := h.separate()
		h.net.SetMode(addr, fakeserver.Refusing)
		h.dial()
		l := h.acquire("held")
		h.net.SetMode(addr, fakeserver.Serving)
		time.Sleep(5 * time.Second)
		h.checkTryFails(0, 0)
		_, err := h.client.TryAcquireEach(h.Context(), []string{"a", "b"})
		h.checkErr(err, ErrNoActive)
		h.crash(0)
		time.Sleep(time.Second)
		h.promote(1)
		time.Sleep(time.Minute)
		h.release(l)
		if requests := other.Requests(wire.OpAcquire, wire.OpExtend, wire.OpRelease); len(requests) > 0 {
			h.Errorf("the other cluster got %v", requests)
		}
	})
}

func TestPatientWaitGoesOnWhenEitherClusterStops(t *testing.T) {
	for stopped := range 2 {
		inBubble(t, 2, func(h *harness) {
			other, _ := h.separate()
			other.Latency = time.Millisecond
			log := h.captureLog()
			h.dial(WithLogger(log.logger))
			waiting := h.startAcquire(h.Context(), "jobs", WithWait(2*time.Minute), WaitThroughOutages())
			time.Sleep(time.Minute)
			log.check("still waiting", 1)
			h.net.SetMode(h.addr(stopped), fakeserver.Refusing)
			h.nodes[stopped].CutAll()
			h.checkErr((<-waiting).err)
		})
	}
}

func TestSilentAddressThatTheClusterListsCausesNoWait(t *testing.T) {
	inBubble(t, 3, func(h *harness) {
		h.enableNodeList("")
		h.net.SetMode("n3:7620", fakeserver.Dropping)
		began := time.Now()
		h.dial()
		h.acquire("jobs")
		h.checkElapsed(began, 0, 0)
	})
}

// One of the connections has yet to learn that the node's cluster ID has changed.
func TestOneProcessIsOneCluster(t *testing.T) {
	inBubble(t, 2, func(h *harness) {
		other, _ := h.separate()
		h.nodes[0].Instance, other.Instance = "same", "same"
		h.dial()
		h.acquire("jobs")
	})
}

// A failover drops every connection if the standbys forward. The first cluster has not stopped for that.
func TestDroppedConnectionsDoNotLeadToASecondCluster(t *testing.T) {
	inBubble(t, 2, func(h *harness) {
		other, addr := h.separate()
		h.nodes[0].Latency = 200 * time.Millisecond
		h.net.SetMode(addr, fakeserver.Refusing)
		h.dial()
		l := h.acquire("jobs")
		waiting := h.startAcquire(h.Context(), "jobs")
		h.net.SetMode(addr, fakeserver.Serving)
		time.Sleep(5 * time.Second)
		for range 2 { // the second one has the other cluster dialled just after the drop
			h.checkTryFails(0, 0)
			time.Sleep(100 * time.Millisecond)
		}
		h.nodes[0].CutAll()
		time.Sleep(time.Minute)
		h.release(l)
		if requests := other.Requests(wire.OpAcquire, wire.OpExtend, wire.OpRelease); len(requests) > 0 {
			h.Errorf("the other cluster got %v", requests)
		}
		h.net.SetMode(addr, fakeserver.Refusing)
		h.checkErr((<-waiting).err)
	})
}

func TestWaiterIsNotRepeatedBesideASecondCluster(t *testing.T) {
	inBubble(t, 3, func(h *harness) {
		_, addr := h.separate()
		h.net.SetMode(addr, fakeserver.Refusing)
		h.dial()
		h.acquire("jobs")
		waiting := h.startAcquire(h.Context(), "jobs", WithWait(time.Minute))
		h.net.SetMode(addr, fakeserver.Serving)
		time.Sleep(5 * time.Second)
		h.crash(0)
		h.promote(1)
		time.Sleep(30 * time.Second)
		if requests := h.nodes[1].Requests(wire.OpAcquire); len(requests) > 0 {
			h.Errorf("sent %v", requests)
		}
		h.checkErr((<-waiting).err, ErrNotAcquired, ErrNoActive, outage.ErrTwoClusters)
	})
}

func TestOneNodeThatListsTheOtherMakesOneCluster(t *testing.T) {
	a := nodeIdentity{addr: "n1:7620", name: "n1", instance: "a", cluster: "ours", peers: []string{"n2#b"}}
	b := nodeIdentity{addr: "n2:7620", name: "n2", instance: "b", cluster: "theirs"}
	if a.isSeparateFrom(b) || b.isSeparateFrom(a) {
		t.Error("the nodes count as two clusters")
	}
}
