// Package clusterdir reads the folder that holdfast setup has written, and keeps its record of the
// runs of holdfast apply.
package clusterdir

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"holdfast/cmd/holdfast/internal/rollout"
	"holdfast/internal/auth"
	"holdfast/internal/base/textfile"
)

// Files beside the nodes' folders.
const (
	AdminTokenFile = "admin.token"
	AdminEnvFile   = "admin.env"
	// RemovedDir has the folders of the nodes whose removal has not been applied, and OrderFile the list from before it.
	RemovedDir = ".removed"
	OrderFile  = RemovedDir + "/.order"
	// RevisionsFile has a line for each run that has changed a node, and the line Formed.
	RevisionsFile = "revisions"
)

// Formed is the line of RevisionsFile that says that the cluster has served.
const Formed = "formed"

// Read returns the nodes that the settings in dir list, with the files that those settings name.
func Read(dir string) (f rollout.Folder, err error) {
	nodes, err := findNodes(dir, ".")
	if err != nil {
		return f, err
	}
	if len(nodes) == 0 {
		return f, fmt.Errorf("DIR must be a cluster's folder, but no folder in %s has the env file of a node of its name", dir)
	}
	names := slices.Sorted(maps.Keys(nodes))
	first := nodes[names[0]]
	for _, name := range names {
		if err := checkAgreement(first, nodes[name]); err != nil {
			return f, fmt.Errorf("%s: %w", filepath.Join(dir, name), err)
		}
	}
	for _, peer := range first.Peers {
		node, found := nodes[peer.Name]
		if !found {
			return f, fmt.Errorf("%s lists %[2]s, but %[3]s does not set %[4]s=%[2]s",
				rollout.PeersSetting, peer.Name, filepath.Join(dir, peer.Name, rollout.EnvFile), rollout.NodeSetting)
		}
		f.Nodes = append(f.Nodes, node)
	}
	revisions, err := ReadFile(dir, RevisionsFile)
	if errors.Is(err, fs.ErrNotExist) {
		return f, nil
	}
	f.Revisions = strings.FieldsFunc(revisions, func(r rune) bool { return r == '\n' })
	f.Formed = slices.Contains(f.Revisions, Formed)
	return f, err
}

// ReadRemoved returns the nodes in RemovedDir, and the names in OrderFile.
func ReadRemoved(dir string) (nodes map[string]rollout.Config, order []string, err error) {
	text, err := ReadFile(dir, OrderFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil, nil
	}
	nodes, findErr := findNodes(dir, RemovedDir)
	return nodes, strings.Fields(text), errors.Join(err, findErr)
}

// ForgetRemoved deletes RemovedDir, once the nodes match the folder.
func ForgetRemoved(dir string) error { return os.RemoveAll(filepath.Join(dir, RemovedDir)) }

// ReadFile returns the text of a file in dir.
func ReadFile(dir string, path ...string) (string, error) {
	text, err := textfile.Read(filepath.Join(dir, filepath.Join(path...)), auth.MaxFileBytes)
	return string(text), err
}

// findNodes returns the folders whose settings are for a node of their name, and so not a backup such as n1.old.
func findNodes(root, subfolder string) (map[string]rollout.Config, error) {
	dir := filepath.Join(root, subfolder)
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("DIR must be a cluster's folder: %w", err)
	}
	nodes := map[string]rollout.Config{}
	for _, entry := range entries {
		name := entry.Name()
		if _, err := os.Stat(filepath.Join(dir, name, rollout.EnvFile)); err != nil && !os.IsPermission(err) {
			continue
		}
		env, err := ReadFile(dir, name, rollout.EnvFile)
		if err != nil {
			return nil, err
		}
		node, err := rollout.NewConfig(map[string]string{rollout.EnvFile: env})
		if err != nil {
			return nil, fmt.Errorf("%s: %w", filepath.Join(dir, name, rollout.EnvFile), err)
		}
		if node.Name() == name {
			if err := addFiles(root, subfolder, node); err != nil {
				return nil, err
			}
			nodes[name] = node
		}
	}
	return nodes, nil
}

// addFiles reads the files in /etc/holdfast that the settings name. One that the folder lacks is left to the machine.
func addFiles(dir, subfolder string, node rollout.Config) error {
	for setting := range node.Settings {
		name := node.FileOf(setting)
		path := filepath.Join(subfolder, node.Name(), name)
		switch name {
		case "":
			continue
		case rollout.TokensFile: // a copy in the node's folder could bring back a revoked token
			path = name
		}
		text, err := ReadFile(dir, path)
		if err == nil {
			node.Files[name] = text
		} else if name == rollout.TokensFile || !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// checkAgreement returns why node cannot be in one cluster with first.
func checkAgreement(first, node rollout.Config) error {
	switch {
	case !node.Peers.Has(node.Name()):
		return fmt.Errorf("%s does not list this node; add it there, or move its folder away", rollout.PeersSetting)
	case node.Peers.String() != first.Peers.String():
		return fmt.Errorf("%s differs from that of %s", rollout.PeersSetting, first.Name())
	case node.Mode() != first.Mode():
		return fmt.Errorf("HOLDFAST_CLUSTER_MODE differs from that of %s", first.Name())
	case !slices.Equal(node.Secrets(), first.Secrets()):
		return fmt.Errorf("the cluster secret differs from that of %s", first.Name())
	}
	return nil
}

// Record appends lines to RevisionsFile.
func Record(dir string, lines ...string) error {
	out, err := os.OpenFile(filepath.Join(dir, RevisionsFile), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	_, err = out.WriteString("\n" + strings.Join(lines, "\n")) // an editor may have added or removed the last newline
	return errors.Join(err, out.Sync(), out.Close())
}
