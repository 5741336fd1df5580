package setupcmd

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"holdfast/cmd/holdfast/internal/clusterdir"
	"holdfast/cmd/holdfast/internal/rollout"
)

// memberChange adds nodes to a folder and removes nodes from it.
type memberChange struct {
	dir     string
	nodes   []node           // after the change
	kept    []rollout.Config // the first of nodes
	peers   rollout.Peers    // the entries of nodes
	removed []string
}

func newMemberChange(dir string, f rollout.Folder, add, remove []string) (c memberChange, err error) {
	c = memberChange{dir: dir, removed: remove}
	for _, name := range remove {
		if !f.Peers().Has(name) {
			return c, fmt.Errorf("--remove: the cluster has no node %q", name)
		}
	}
	var all []node
	for i, peer := range f.Peers() {
		n := node{peer.Name, peer.Host}
		all = append(all, n)
		if slices.Contains(remove, n.name) {
			continue
		}
		if len(c.kept) != i && f.Nodes[0].Mode() != "raft" {
			return c, errors.New("--remove: in priority mode, only the last nodes of the list can be removed")
		}
		c.nodes = append(c.nodes, n)
		c.kept = append(c.kept, f.Nodes[i])
		c.peers = append(c.peers, peer)
	}
	if len(c.kept) == 0 {
		return c, errors.New("--remove: keep one node until the new ones have joined")
	}
	// A new node cannot have the name or the machine of one that has not left yet.
	if all, err = appendNodes(all, add); err != nil {
		return c, fmt.Errorf("--add: %w", err)
	}
	for _, n := range all[len(f.Nodes):] {
		c.nodes = append(c.nodes, n)
		c.peers = append(c.peers, n.peer(c.peers[0].Scheme, c.peers[0].Port))
	}
	return c, checkSize(len(c.nodes))
}

// newFolders returns the folders of the added nodes. Each is a copy of the first node's, with a
// certificate of its own. That also has the names that all other certificates share.
func (c memberChange) newFolders(ca authority, names []string, now time.Time) (files []file, err error) {
	var shared []string
	for i, kept := range c.kept {
		cert, err := readNodeCertificate(filepath.Join(c.dir, kept.Name()), ca)
		if err != nil {
			return nil, err
		}
		if i == 0 {
			shared = slices.DeleteFunc(namesOf(cert), func(name string) bool { return name == c.nodes[0].host })
		}
		shared = slices.DeleteFunc(shared, func(name string) bool { return !slices.Contains(namesOf(cert), name) })
	}
	for _, n := range c.nodes[len(c.kept):] {
		pair, err := ca.newNodePair(n, slices.Concat(shared, names), now)
		if err != nil {
			return nil, err
		}
		content := c.kept[0].With(rollout.NodeSetting, n.name).With(rollout.PeersSetting, c.peers.String()).Files
		content[nodeCertFile], content[nodeKeyFile] = pair.cert, pair.key
		delete(content, tokensFile)
		files = append(files, file{n.name, "", folder})
		for _, name := range slices.Sorted(maps.Keys(content)) {
			files = append(files, file{filepath.Join(n.name, name), content[name], private})
		}
	}
	return files, nil
}

var addressesPattern = regexp.MustCompile(`(?m)^export HOLDFAST_ADDRS=.*$`)

// write creates the new folders, changes the lists, and deletes the folders of the removed nodes.
func (c memberChange) write(newFolders []file) error {
	var lists []file
	for _, kept := range c.kept {
		env := kept.With(rollout.PeersSetting, c.peers.String()).Files[rollout.EnvFile]
		lists = append(lists, file{filepath.Join(kept.Name(), rollout.EnvFile), env, private})
	}
	adminEnv, err := clusterdir.ReadFile(c.dir, adminEnvFile)
	if err != nil {
		return err
	}
	lists = append(lists, file{adminEnvFile, addressesPattern.ReplaceAllLiteralString(adminEnv, "export HOLDFAST_ADDRS="+addresses(c.nodes)), private})
	if err := createAll(c.dir, newFolders); err != nil {
		return err
	}
	if err := replaceAll(c.dir, lists); err != nil {
		removeAll(c.dir, newFolders)
		return err
	}
	for _, name := range c.removed {
		err = errors.Join(err, os.RemoveAll(filepath.Join(c.dir, name)))
	}
	return err
}
