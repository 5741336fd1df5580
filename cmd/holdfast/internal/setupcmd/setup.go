// Package setupcmd has the command setup, which writes the certificates, secrets and settings of a
// new cluster, changes its members, and renews its certificates. It opens no connection.
package setupcmd

import (
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"holdfast/cmd/holdfast/internal/cli"
	"holdfast/cmd/holdfast/internal/clusterdir"
	"holdfast/cmd/holdfast/internal/rollout"
	"holdfast/internal/base/explain"
	"holdfast/internal/base/parse"
)

// defaultLease is the server's default lease, which the maximum must allow.
const defaultLease = 30 * time.Second

// setup is one run of the command.
type setup struct {
	app        *cli.App
	dir        string   // as it was given
	nodes      []string // NAME=HOST
	add, renew bool
	remove     []string
	names      []string // further names for the certificates
	maxLease   time.Duration
}

// New returns the command setup.
func New(a *cli.App) *cobra.Command {
	s := &setup{app: a}
	cmd := &cobra.Command{
		Use:   "setup DIR NAME=HOST NAME=HOST NAME=HOST...",
		Short: "Create or change the folder that describes a cluster",
		Long: `Create the files of a cluster in Raft mode, with TLS and auth tokens, or change
its members or certificates. It changes only DIR; holdfast apply then makes the
nodes match it.

For a new cluster, DIR must be new or empty. It gets a CA, the list of auth tokens,
an admin token, admin.env for your shell, and a folder for each node's
/etc/holdfast. Keep it where you keep secrets.

Name 3 to 8 nodes, the preferred active node first. HOST is the DNS name or IP
address at which clients, the other nodes and your ssh reach it. For other
settings, edit the env file in each node's folder.

An added node gets the first node's settings, but an advertised address only if
all nodes have the same. A node that is removed and added in one command gets a
new host and key, and keeps its position and settings. Until a removal has been
applied, --add undoes it. In priority mode, only the last nodes can be removed.
--renew keeps each node's key and names, and warns if the CA ends within the year.`,
		Example: `  holdfast setup cluster n1=n1.example n2=n2.example n3=n3.example
  holdfast setup cluster --add n4=n4.example n5=n5.example
  holdfast setup cluster --remove n2
  holdfast setup cluster --remove n3 --add n3=new.example  # another machine
  holdfast setup cluster --renew  # the node certificates last a year`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := s.readArguments(args, cmd.Flags().Changed("max-lease")); err != nil {
				return cli.UsageError(cmd, err)
			}
			switch {
			case s.renew:
				return s.runRenew()
			case s.add || len(s.remove) > 0:
				return s.runChange()
			}
			return s.runCreate(cmd)
		},
	}
	flags := cmd.Flags()
	flags.DurationVar(&s.maxLease, "max-lease", time.Hour,
		"longest lease that a client may ask for; if most nodes\nlose their disks, no lock can be granted for this long")
	flags.BoolVar(&s.add, "add", false, "add the nodes NAME=HOST to the cluster in DIR")
	flags.StringSliceVar(&s.remove, "remove", nil, "remove the nodes with these `names`")
	flags.BoolVar(&s.renew, "renew", false, "issue new node certificates from the CA in DIR")
	flags.StringSliceVar(&s.names, "tls-san", nil, "further `hosts` for the certificates, such as a load\nbalancer's; renewed and added certificates keep them")
	return cmd
}

func (s *setup) readArguments(args []string, hasMaxLease bool) (err error) {
	if len(args) == 0 || args[0] == "" || looksLikeNode(args[0]) {
		return errors.New("DIR is missing: name the folder first")
	}
	s.dir, s.nodes = args[0], args[1:]
	changesMembers := s.add || len(s.remove) > 0
	switch {
	case s.renew && (len(s.nodes) > 0 || hasMaxLease || changesMembers):
		return errors.New("--renew takes only DIR, and changes no node or setting; for a new cluster, leave it out")
	case changesMembers && hasMaxLease:
		return errors.New("--max-lease is for a new cluster; to change it, edit each node's env")
	case changesMembers && !s.add && (len(s.nodes) > 0 || len(s.names) > 0):
		return errors.New("--remove takes only names, separated by commas")
	case len(s.nodes) == 0 && !s.renew && (s.add || !changesMembers):
		return errors.New("NAME=HOST is missing: name the new nodes, or add --remove or --renew")
	case s.maxLease < defaultLease || s.maxLease > cli.MaxDuration:
		return fmt.Errorf("--max-lease: %s; must be %s to %s", explain.ShortDuration(s.maxLease), defaultLease, explain.ShortDuration(cli.MaxDuration))
	}
	for i, name := range s.names {
		if s.names[i], err = parseHost(strings.TrimSpace(name)); err != nil {
			return fmt.Errorf("--tls-san: %w", err)
		}
	}
	return nil
}

// looksLikeNode reports whether arg is NAME=HOST rather than a path.
func looksLikeNode(arg string) bool {
	name, _, found := strings.Cut(arg, "=")
	return found && nodeNamePattern.MatchString(name)
}

// report says what has been done, and how to take it to the nodes.
func (s *setup) report(done, applyFlags string) {
	if !s.app.Quiet {
		s.app.PrintStderr("%s. Next: holdfast apply %s%s\n", done, quote(s.dir), applyFlags)
	}
}

func (s *setup) runCreate(cmd *cobra.Command) error {
	nodes, err := appendNodes(nil, s.nodes, rollout.Peer{Scheme: "https", Port: strconv.Itoa(parse.HTTPPort)})
	if err == nil {
		err = checkSize(len(nodes))
	}
	if err != nil {
		return cli.UsageError(cmd, err)
	}
	dir, err := filepath.Abs(s.dir)
	if err != nil {
		return err
	}
	files, err := cluster{dir: dir, nodes: nodes, names: s.names, maxLease: s.maxLease}.files(time.Now())
	if err != nil {
		return err
	}
	if err := createFolder(dir, files); err != nil {
		return err
	}
	s.report("Created "+dir, " --package FILE")
	return nil
}

func (s *setup) runChange() error {
	folder, err := clusterdir.Read(s.dir)
	if err != nil {
		return err
	}
	change, err := newMemberChange(s.dir, folder, s.nodes, s.remove)
	if err != nil {
		return err
	}
	var created, replaced []file
	applyFlags := ""
	if s.add {
		ca, err := s.openAuthority()
		if err != nil {
			return err
		}
		if created, replaced, err = change.issue(ca, s.names, time.Now()); err != nil {
			return err
		}
		applyFlags = " --package FILE"
	}
	if err := change.write(created, replaced); err != nil {
		return err
	}
	for _, old := range folder.Peers() {
		if i := change.peers.Index(old.Name); i >= 0 && change.peers[i].Host != old.Host {
			s.app.Warn("apply does not touch %s; run systemctl disable --now holdfastd there, now or when it returns", old.Host)
		} else if i < 0 {
			s.app.Warn("until that is applied, --add %s undoes the removal", quote(old.Name+"="+old.Host))
		}
	}
	s.report(fmt.Sprintf("The folder has %d nodes now", len(change.peers)), applyFlags)
	return nil
}

func (s *setup) runRenew() error {
	folder, err := clusterdir.Read(s.dir)
	if err != nil {
		return err
	}
	ca, err := s.openAuthority()
	if err != nil {
		return err
	}
	now := time.Now()
	if err := renewCertificates(s.dir, folder.Peers(), ca, s.names, now); err != nil {
		return err
	}
	s.report("The new certificates last until "+ca.nodeExpiry(now).Format(time.DateOnly), "")
	return nil
}

// openAuthority returns the folder's CA, and warns if its end shortens the certificates that it issues.
func (s *setup) openAuthority() (authority, error) {
	ca, err := readAuthority(s.dir, time.Now())
	if err == nil && ca.nodeExpiry(time.Now()).Equal(ca.cert.NotAfter) {
		s.app.Warn("the CA ends on %s, and so do the new certificates; before then, follow docs/running/security.md#if-you-change-the-ca",
			ca.cert.NotAfter.Format(time.DateOnly))
	}
	return ca, err
}
