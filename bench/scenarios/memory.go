//go:build linux

package main

import (
	"cmp"
	"context"
	"fmt"
	"os/exec"
	"strings"
)

// singleHoldfast makes every member a node of its own, in memory.
type singleHoldfast struct{ holdfast }

func (singleHoldfast) command(m *member, _ string) *exec.Cmd {
	cmd := exec.Command(*holdfastPath)
	cmd.Env = []string{"HOLDFAST_NATIVE_ADDR=" + m.clientAddr, "HOLDFAST_HTTP_ADDR=" + m.peerAddr, "HOLDFAST_JOURNAL=off"}
	return cmd
}

// measureMemory reports a node's peak memory for each key that the Go client holds, after other
// keys have been under load for long enough to fill the history and the logs.
func measureMemory(ctx context.Context) error {
	keyLengths := []int{shortKeyLength, 48}
	printHeader(fmt.Sprint(*heldKeys, " held keys"), "peak RSS without keys", "added bytes per 16-byte key", "added bytes per 48-byte key")
	for _, mode := range []struct {
		name string
		lockService
	}{{"single node", singleHoldfast{}}, {"priority mode", priorityHoldfast{}}, {"Raft mode", holdfast{}}} {
		base, err := peakMemoryMB(ctx, mode, 0)
		var row strings.Builder
		fmt.Fprintf(&row, "| %s | %d MB", mode.name, base)
		for _, length := range keyLengths {
			if err != nil {
				return err
			}
			var peak int64
			peak, err = peakMemoryMB(ctx, mode, length)
			fmt.Fprintf(&row, " | %d", (peak-base)*1e6/int64(*heldKeys))
		}
		if err != nil {
			return err
		}
		fmt.Println(row.String(), "|")
	}
	return nil
}

// peakMemoryMB returns the peak RSS of any node under load. keyLength is that of the held keys, or
// 0 for none.
func peakMemoryMB(ctx context.Context, s lockService, keyLength int) (mb int64, err error) {
	err = withCluster(ctx, s, 0, func(c *cluster, leader *member) error {
		if keyLength > 0 {
			if err := acquireHeldKeys(ctx, []string{leader.clientAddr}, keyLength); err != nil {
				return err
			}
		}
		_, errLoad := c.measureRate(ctx, pipelinedLoad, 15**roundTime)
		mb, err = c.maxMemoryMB("VmHWM")
		return cmp.Or(errLoad, err)
	})
	return mb, err
}
