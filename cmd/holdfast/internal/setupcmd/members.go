package setupcmd

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"holdfast/cmd/holdfast/internal/clusterdir"
	"holdfast/cmd/holdfast/internal/rollout"
)

// memberChange adds nodes to a folder and removes nodes from it. A name that is both removed and
// added keeps its position and its settings, and gets a new host and key. So does one whose
// removal has not been applied, which keeps its key too if its host is the same.
type memberChange struct {
	dir     string
	old     rollout.Folder
	kept    rollout.Peers // with their hosts
	added   rollout.Peers // including those with a new host
	peers   rollout.Peers // after the change
	removed []string      // for good

	earlier map[string]rollout.Config // the nodes whose earlier removal has not been applied
	order   []string                  // the list before those removals
}

func newMemberChange(dir string, f rollout.Folder, add, remove []string) (c memberChange, err error) {
	c = memberChange{dir: dir, old: f}
	if c.earlier, c.order, err = clusterdir.ReadRemoved(dir); err != nil {
		return c, err
	}
	for _, peer := range f.Peers() {
		if !slices.Contains(c.order, peer.Name) {
			c.order = append(c.order, peer.Name)
		}
	}
	for _, name := range remove {
		if !f.Peers().Has(name) {
			return c, fmt.Errorf("--remove: the cluster has no node %q", name)
		}
	}
	c.kept = slices.DeleteFunc(slices.Clone(f.Peers()), func(p rollout.Peer) bool { return slices.Contains(remove, p.Name) })
	if len(c.kept) == 0 {
		return c, errors.New("--remove: keep one node until the new ones have joined")
	}
	for _, n := range c.kept {
		if slices.ContainsFunc(add, func(arg string) bool { return strings.HasPrefix(arg, n.Name+"=") }) {
			return c, fmt.Errorf("--add: %[1]s exists; to give it another machine, write --remove %[1]s --add %[1]s=HOST", n.Name)
		}
	}
	all, err := appendNodes(slices.Clone(c.kept), add, f.Peers()[0])
	if err != nil {
		return c, fmt.Errorf("--add: %w", err)
	}
	c.added = all[len(c.kept):]
	c.peers = slices.Clone(f.Peers())
	for _, n := range c.added {
		if config, found := c.earlier[n.Name]; found && !c.peers.Has(n.Name) {
			isLater := func(p rollout.Peer) bool { return !slices.Contains(c.order[:slices.Index(c.order, n.Name)+1], p.Name) }
			c.peers = slices.Insert(c.peers, slices.IndexFunc(append(slices.Clone(c.peers), rollout.Peer{}), isLater), config.Self())
		}
		if i := c.peers.Index(n.Name); i >= 0 {
			c.peers[i].Host = n.Host
		} else {
			c.peers = append(c.peers, n)
		}
	}
	c.removed = slices.DeleteFunc(slices.Clone(remove), c.added.Has)
	c.peers = slices.DeleteFunc(c.peers, func(p rollout.Peer) bool { return slices.Contains(c.removed, p.Name) })
	for i, peer := range f.Peers() {
		if f.Nodes[0].Mode() != "raft" && c.peers.Has(peer.Name) && c.peers.Index(peer.Name) != i {
			return c, errors.New("--remove: in priority mode, only the last nodes of the list can be removed")
		}
	}
	return c, checkSize(len(c.peers))
}

// sharedNames returns the names that the certificates of all kept nodes have, such as a load balancer's.
func (c memberChange) sharedNames(ca authority) (shared []string, err error) {
	for i, n := range c.kept {
		cert, err := readNodeCertificate(filepath.Join(c.dir, n.Name), ca)
		if err != nil {
			return nil, err
		}
		if i == 0 {
			shared = slices.DeleteFunc(namesOf(cert), func(name string) bool { return name == n.Host })
		}
		shared = slices.DeleteFunc(shared, func(name string) bool { return !slices.Contains(namesOf(cert), name) })
	}
	return shared, nil
}

// model returns the folder that an added node copies: its earlier one, or else the first kept node's. An advertised
// address stays in the latter only if all nodes have the same, such as a load balancer's.
func (c memberChange) model(name string) rollout.Config {
	if config, found := c.earlier[name]; found {
		return config
	}
	model := c.old.Nodes[c.old.Peers().Index(c.kept[0].Name)]
	for _, setting := range []string{"HOLDFAST_ADVERTISE_NATIVE", "HOLDFAST_ADVERTISE_HTTP"} {
		differs := func(other rollout.Config) bool { return other.Settings[setting] != model.Settings[setting] }
		if slices.ContainsFunc(c.old.Nodes, differs) {
			model = model.With(setting, "")
		}
	}
	return model
}

// issue returns the folders of the new nodes, each a copy of the model with a key of its
// own, and the keys and certificates to replace for the nodes with a new host.
func (c memberChange) issue(ca authority, names []string, now time.Time) (created, replaced []file, err error) {
	shared, err := c.sharedNames(ca)
	if err != nil {
		return nil, nil, err
	}
	for _, n := range c.added {
		pair, err := ca.newNodePair(n, slices.Concat(shared, names), now)
		if err != nil {
			return nil, nil, err
		}
		if c.old.Peers().Has(n.Name) {
			replaced = append(replaced, file{filepath.Join(n.Name, nodeCertFile), pair.cert, public}, file{filepath.Join(n.Name, nodeKeyFile), pair.key, private})
			continue
		}
		model := c.model(n.Name)
		content := maps.Clone(model.With(rollout.NodeSetting, n.Name).With(rollout.PeersSetting, c.peers.String()).Files)
		if model.Self().Host != n.Host || model.Name() != n.Name || len(names) > 0 {
			content[nodeCertFile], content[nodeKeyFile] = pair.cert, pair.key
		}
		delete(content, tokensFile)
		created = append(created, file{n.Name, "", folder})
		for _, name := range slices.Sorted(maps.Keys(content)) {
			created = append(created, file{filepath.Join(n.Name, name), content[name], private})
		}
	}
	return created, replaced, nil
}

var addressesPattern = regexp.MustCompile(`(?m)^export HOLDFAST_ADDRS=.*$`)

// write creates and replaces those files, changes the lists, and puts the folders of the removed nodes aside.
func (c memberChange) write(created, replaced []file) error {
	listenAddrs := map[string]string{}
	for _, peer := range c.peers {
		config := c.model(peer.Name)
		if i := c.old.Peers().Index(peer.Name); i >= 0 {
			config = c.old.Nodes[i]
			env := config.With(rollout.PeersSetting, c.peers.String()).Files[rollout.EnvFile]
			replaced = append(replaced, file{filepath.Join(peer.Name, rollout.EnvFile), env, private})
		}
		listenAddrs[peer.Name] = config.Settings["HOLDFAST_NATIVE_ADDR"]
	}
	adminEnv, err := clusterdir.ReadFile(c.dir, adminEnvFile)
	if err != nil {
		return err
	}
	replaced = append(replaced, file{adminEnvFile, addressesPattern.ReplaceAllLiteralString(adminEnv, "export HOLDFAST_ADDRS="+addresses(c.peers, listenAddrs)), private})
	if err := createAll(c.dir, created); err != nil {
		return err
	}
	if err := replaceAll(c.dir, replaced); err != nil {
		removeAll(c.dir, created)
		return err
	}
	return c.putAside()
}

// putAside keeps what is needed to undo a removal, until apply deletes it.
func (c memberChange) putAside() (err error) {
	aside := filepath.Join(c.dir, clusterdir.RemovedDir)
	for _, n := range c.added {
		err = errors.Join(err, os.RemoveAll(filepath.Join(aside, n.Name)))
	}
	for _, name := range c.removed {
		err = errors.Join(err, os.MkdirAll(aside, folder.Perm()),
			os.WriteFile(filepath.Join(c.dir, clusterdir.OrderFile), []byte(strings.Join(c.order, "\n")), private),
			os.Rename(filepath.Join(c.dir, name), filepath.Join(aside, name)))
	}
	return err
}
