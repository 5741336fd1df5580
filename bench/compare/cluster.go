//go:build linux

package main

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"path/filepath"
	"strings"
)

// clusterStarter returns a starter for three nodes with default settings. The load goes to the
// first, which has the highest priority.
func clusterStarter(program, mode string) serverStarter {
	return func(s *server) error {
		program, err := filepath.Abs(program)
		if err != nil {
			return err
		}
		s.standbys = []*server{{}, {}}
		nodes := append([]*server{s}, s.standbys...)
		var peers []string
		for i, node := range nodes {
			node.addr, node.httpAddr = node.reserveAddr(), node.reserveAddr()
			peers = append(peers, fmt.Sprintf("n%d=http://%s", i, node.httpAddr))
		}
		shared := []string{"HOLDFAST_CLUSTER_MODE=" + mode, "HOLDFAST_PEERS=" + strings.Join(peers, ","), "HOLDFAST_CLUSTER_SECRET=" + rand.Text()}
		for i, node := range nodes {
			settings := append(node.nodeSettings(), fmt.Sprintf("HOLDFAST_NODE=n%d", i))
			if err := node.spawn(append(settings, shared...), program); err != nil {
				return err
			}
		}
		return retryUntilReady(func() error {
			return cmp.Or(s.probe("/active"), s.standbys[0].checkReady(), s.standbys[1].checkReady())
		})
	}
}
