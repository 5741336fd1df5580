package client

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"holdfast/internal/test/fakeserver"
	"holdfast/wire"
)

// separate turns the nodes into standalone ones.
func separate(nodes ...*fakeserver.Server) {
	for _, s := range nodes {
		s.Role, s.Active, s.ActiveNode = wire.RoleActive, "", ""
		s.Cluster, s.Instance, s.Table = "", "i"+s.Node, fakeserver.NewTable()
	}
}

func TestListRefusesAStandaloneNode(t *testing.T) {
	for name, arrange := range map[string]func(h *harness){
		"two nodes":            func(*harness) {},
		"one of them down":     func(h *harness) { h.net.SetMode("n2:7620", fakeserver.Refusing) },
		"one of them silent":   func(h *harness) { h.net.SetMode("n2:7620", fakeserver.Dropping) },
		"without instance IDs": func(h *harness) { h.nodes[0].Instance, h.nodes[1].Instance = "", "" },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, 2, func(h *harness) {
				separate(h.nodes...)
				arrange(h)
				_, err := h.dial().Acquire(h.Context(), "jobs")
				h.checkErr(err, ErrNoActive)
				if want := "node n1 has no peers, and the listed address n2:7620 is not known to lead to it"; !strings.Contains(fmt.Sprint(err), want) {
					h.Errorf("got %v, want %q", err, want)
				}
				before := h.countDials("n1:7620")
				time.Sleep(time.Minute)
				if dials := h.countDials("n1:7620") - before; dials > 26 {
					h.Errorf("%d dials in a minute", dials)
				}
			})
		})
	}
}

func TestListPrefersItsClusterToAStandaloneNode(t *testing.T) {
	inBubble(t, 3, func(h *harness) {
		h.promote(1)
		separate(h.nodes[0])
		h.nodes[1].Latency = 50 * time.Millisecond
		h.dial()
		h.acquire("jobs")
		if len(h.nodes[1].Table.BusyKeys()) != 1 {
			h.Error("the cluster has not granted the key")
		}
	})
}

func TestListOfOneStandaloneNode(t *testing.T) {
	for _, aliases := range []string{"n1 a", "n1 a b"} {
		t.Run(aliases, func(t *testing.T) {
			inBubble(t, 1, func(h *harness) {
				addrs := strings.Fields(aliases)
				serve := func(s *fakeserver.Server) {
					for _, addr := range addrs {
						h.net.Add(addr+":7620", s)
					}
				}
				separate(h.nodes[0])
				serve(h.nodes[0])
				log := h.captureLog()
				began := time.Now()
				h.client = h.newClient(addrs, WithReconnect(time.Hour), WithLogger(log.logger))
				h.tryDo(h.Context(), Done, "jobs", workFor(0))
				h.checkElapsed(began, 0, 0)
				log.check("cannot connect", 0)

				restarted := fakeserver.New("n1")
				restarted.Instance = "restarted"
				h.nodes = append(h.nodes, restarted)
				serve(restarted)
				h.nodes[0].CutAll()
				time.Sleep(time.Second)
				h.client.endpoints[0].dialNow() // the others must not wait for their reconnect interval
				ctx, cancel := context.WithTimeout(h.Context(), time.Second)
				defer cancel()
				h.checkErr(h.client.Ready(ctx))
			})
		})
	}
}

// An address that is down after it has led to the node does not take that proof back.
func TestListSurvivesTheLossOfAnAlias(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		separate(h.nodes[0])
		h.net.Add("alias:7620", h.nodes[0])
		h.client = h.newClient([]string{"n1", "alias"})
		l := h.acquire("jobs")
		h.net.SetMode("alias:7620", fakeserver.Refusing)
		h.nodes[0].CutAll()
		time.Sleep(time.Minute)
		h.release(l)
	})
}
