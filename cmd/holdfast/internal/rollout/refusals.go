package rollout

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
)

// check returns why the folder must not be applied at all.
func (s *State) check() error {
	for _, want := range s.Folder.Nodes {
		m := s.Machines[want.Name()]
		if m.Unreachable != "" {
			continue
		}
		if err := s.checkMachine(m, want); err != nil {
			return fmt.Errorf("%s: %w", want.Name(), err)
		}
		// A node that is out of the cluster already has no link to lose.
		if !m.Running || !s.hasFormed() || m.Config.Settings == nil || (s.View != nil && !s.isReady(want.Name())) {
			continue
		}
		if err := s.checkRolls(m.Config, want); err != nil {
			return fmt.Errorf("this change cannot roll, because %s would refuse a changed node: %w", want.Name(), err)
		}
	}
	return s.checkBlankMachines()
}

// checkMachine returns why a machine cannot be the node that want describes.
func (s *State) checkMachine(m Machine, want Config) error {
	have := m.Config
	switch {
	case m.Installed == 0 && m.Packaged == 0:
		return errors.New("holdfastd is not installed; add --package with the .deb or .rpm file")
	case m.Packaged != 0 && m.Packaged < s.clusterVersion():
		return fmt.Errorf("the package supports cluster version %d, but the cluster has risen to %d; see docs/running/upgrade.md", m.Packaged, s.clusterVersion())
	case m.isBlank() && s.isMember(want.Name()) && s.View.node(want.Name()).Alive:
		return errors.New("the machine is blank, and a node of that name is running elsewhere; stop and disable that one first")
	case m.isBlank():
		return nil
	case have.Settings != nil && len(have.Peers) == 0 && (m.Running || m.HasJournal):
		return errors.New("the machine runs a single node, or has its locks; to keep them see docs/running/cluster.md#turn-a-single-node-into-a-cluster, " +
			"and to discard them docs/running/install.md#delete-a-leftover-journal")
	case !s.Folder.Owns(m) && len(have.Secrets()) == 0:
		return fmt.Errorf("the machine has locks, but no cluster secret; if they are this node's, copy %s from its folder to /etc/holdfast", SecretFile)
	case !s.Folder.Owns(m):
		return errors.New("the machine belongs to another cluster: it has locks, and another cluster secret")
	case len(have.Peers) == 0: // its settings are damaged, and the folder has the right ones
		return nil
	case have.Name() != want.Name():
		return fmt.Errorf("the machine is the node %s, or has its data", have.Name())
	case have.Mode() != want.Mode():
		return fmt.Errorf("a change from %s mode to %s mode cannot roll; see docs/running/cluster.md#switch-modes", have.Mode(), want.Mode())
	case have.DataDir() != want.DataDir():
		return fmt.Errorf("its locks are in %s, not in %s; to move them, see docs/running/install.md#use-another-data-directory", have.DataDir(), want.DataDir())
	case m.HasLog && !m.Running && s.View != nil && !s.isMember(want.Name()):
		return fmt.Errorf("the machine has the data of a node that was removed; to add it again, move raft and raft-member out of %s", have.DataDir())
	}
	return nil
}

// checkRolls returns why a node that runs with have would not link with one that runs with want.
func (s *State) checkRolls(have, want Config) error {
	switch {
	case !s.keepsOrder(have.Peers, want.Peers) && s.IsRaft():
		return fmt.Errorf("%s must keep its order, which is %s, with new nodes at its end; correct it in every env", PeersSetting, joinNames(have.Peers.names()))
	case !s.keepsOrder(have.Peers, want.Peers):
		return fmt.Errorf("in priority mode, %s can change only at its end", PeersSetting)
	case have.Peers[0].Scheme != want.Peers[0].Scheme:
		return errors.New("TLS is turned on or off")
	case changedPorts(have.Peers, want.Peers) > 1:
		return errors.New("the ports of several nodes change; change one node's port in each run")
	case !accepts(have.Secrets(), want.Secrets()) || !accepts(want.Secrets(), have.Secrets()):
		return errors.New("the cluster secret changes in one step; see docs/running/security.md#rotate-the-cluster-secret")
	case trusts(have, have) && !(trusts(have, want) && trusts(want, want)):
		return errors.New("the certificate is not from a CA that it trusts; see docs/running/security.md#if-you-change-the-ca")
	}
	return nil
}

func (s *State) keepsOrder(have, want Peers) bool {
	if !s.IsRaft() {
		return keepsPositions(have, want)
	}
	remaining := slices.DeleteFunc(slices.Clone(have), func(p Peer) bool { return !want.Has(p.Name) })
	return keepsPositions(remaining, want)
}

// keepsPositions reports whether the nodes that are in both lists have the same positions in them.
func keepsPositions(have, want Peers) bool {
	return !slices.ContainsFunc(have, func(p Peer) bool { return want.Has(p.Name) && want.Index(p.Name) != have.Index(p.Name) })
}

func changedPorts(have, want Peers) (n int) {
	for _, p := range have {
		if i := want.Index(p.Name); i >= 0 && want[i].Port != p.Port {
			n++
		}
	}
	return n
}

// accepts reports whether a node with the secrets own accepts one with the secrets other.
func accepts(own, other []string) bool { return len(other) == 0 || slices.Contains(own, other[0]) }

// trusts reports whether a CA of verifier has signed a certificate in the chain of presenter.
func trusts(verifier, presenter Config) bool {
	for _, ca := range verifier.certificates("HOLDFAST_TLS_CA") {
		for _, cert := range presenter.certificates("HOLDFAST_TLS_CERT") {
			if cert.CheckSignatureFrom(ca) == nil {
				return true
			}
		}
	}
	return false
}

// certificates returns those in the file that a setting names.
func (c Config) certificates(setting string) (all []*x509.Certificate) {
	for block, rest := pem.Decode([]byte(c.Files[c.FileOf(setting)])); block != nil; block, rest = pem.Decode(rest) {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
			all = append(all, cert)
		}
	}
	return all
}

// checkBlankMachines refuses a cluster that has lost so many disks that it cannot serve again.
// Its blank machines could form a new cluster while leases still run.
func (s *State) checkBlankMachines() error {
	if s.View != nil || !s.hasFormed() {
		return nil
	}
	members := s.currentPeers()
	var blank []string
	for _, p := range members {
		if m, reported := s.Machines[p.Name]; reported && m.Unreachable == "" && m.isBlank() {
			blank = append(blank, p.Name)
		}
	}
	if len(blank) == len(members) || (s.IsRaft() && 2*len(blank) >= len(members)) {
		return fmt.Errorf("the machines of %s have lost their locks, and the others cannot serve without them. "+
			"Clients may still hold those locks; see docs/running/cluster.md#recover", joinNames(blank))
	}
	return nil
}
