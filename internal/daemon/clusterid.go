package daemon

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"time"

	"holdfast/internal/replica"
)

// clusterIDFile keeps the identity of a cluster in priority mode while all its nodes are down.
const clusterIDFile = "cluster-id"

// clusterIDRecord is the content of clusterIDFile. It is valid only with the same peers, so that a
// data directory that was copied to another cluster does not make clients confuse the two.
type clusterIDRecord struct {
	Peers     []string            `json:"peers"`
	FoundedAt int64               `json:"founded_at"`
	Founder   replica.Incarnation `json:"founder"`
}

// peerEntries returns HOLDFAST_PEERS as a list of NAME=URL.
func (d *Daemon) peerEntries() (entries []string) {
	for _, p := range d.cfg.LinkConfig().Peers {
		entries = append(entries, p.Name+"="+p.URL)
	}
	return entries
}

// storesClusterID is false in Raft mode, whose log contains the ID.
func (d *Daemon) storesClusterID() bool {
	return d.dataDir != nil && len(d.cfg.Peers) > 0 && !d.cfg.Raft()
}

// loadFounding returns zero if there is no valid record. The node then learns the ID from its peers.
func (d *Daemon) loadFounding() replica.Founding {
	var r clusterIDRecord
	text, err := d.dataDir.ReadClusterID()
	if err != nil || json.Unmarshal(text, &r) != nil || !slices.Equal(r.Peers, d.peerEntries()) {
		return replica.Founding{}
	}
	return replica.Founding{Wall: r.FoundedAt, By: r.Founder}
}

// maintainClusterID stores the cluster's identity within a second of each change, and when ctx ends.
func (d *Daemon) maintainClusterID(ctx context.Context) {
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	stored, warned := d.loadFounding(), false
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-ticker.C:
		}
		f := d.node.NodeList().Founding
		if f == stored {
			continue
		}
		text, _ := json.Marshal(clusterIDRecord{d.peerEntries(), f.Wall, f.By}) // cannot fail for these types
		if err := d.dataDir.StoreClusterID(text); err == nil {
			stored = f
		} else if !warned {
			warned = true
			d.log.Warn("the cluster ID cannot be stored: it may change if all nodes are down at once", "event", "cluster-id", "err", err)
		}
	}
}

func (d *osDataDir) ReadClusterID() ([]byte, error) {
	return os.ReadFile(filepath.Join(d.path, clusterIDFile))
}

func (d *osDataDir) StoreClusterID(record []byte) error {
	if err := os.WriteFile(filepath.Join(d.path, clusterIDFile), record, 0o600); err != nil {
		return err
	}
	return createSynced(d.path, clusterIDFile)
}
