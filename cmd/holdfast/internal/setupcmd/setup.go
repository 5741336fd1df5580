// Package setupcmd has the command setup, which writes the certificates, secrets and settings of a
// new cluster, and renews its certificates. It opens no connection.
package setupcmd

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"holdfast/cmd/holdfast/internal/cli"
	"holdfast/internal/base/explain"
)

// defaultLease is the server's default lease, which the maximum must allow.
const defaultLease = 30 * time.Second

// New returns the command setup.
func New(a *cli.App) *cobra.Command {
	var renew bool
	var maxLease time.Duration
	cmd := &cobra.Command{
		Use:   "setup DIR NAME=HOST NAME=HOST NAME=HOST...",
		Short: "Create the certificates, secrets and settings of a cluster",
		Long: `Create the files of a cluster in Raft mode, with TLS and auth tokens, and print
the commands that install them. It needs no server and opens no connection.

DIR must be new or empty. It gets a CA, the list of auth tokens, an admin token,
admin.env for your shell, and a folder for each node's /etc/holdfast. Keep it
where you keep secrets.

Name 3 to 8 nodes, the preferred active node first. HOST is the DNS name or IP
address at which clients and the other nodes reach it. For other settings, edit
the env file in each node's folder.`,
		Example: `  holdfast setup cluster n1=n1.example n2=n2.example n3=n3.example
  holdfast setup cluster --renew  # the node certificates last a year`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 || args[0] == "" || looksLikeNode(args[0]) {
				return cli.UsageError(cmd, errors.New("DIR is missing: name the folder first"))
			}
			dir, err := filepath.Abs(args[0])
			if err != nil {
				return err
			}
			if renew && (len(args) > 1 || cmd.Flags().Changed("max-lease")) {
				return cli.UsageError(cmd, errors.New("--renew takes only DIR, and changes no node or setting; for a new cluster, leave it out"))
			}
			if renew {
				return runRenew(a, dir)
			}
			if maxLease < defaultLease || maxLease > cli.MaxDuration {
				return cli.UsageError(cmd, fmt.Errorf("--max-lease: %s; must be %s to %s",
					explain.ShortDuration(maxLease), defaultLease, explain.ShortDuration(cli.MaxDuration)))
			}
			nodes, err := parseNodes(args[1:])
			if err != nil {
				return cli.UsageError(cmd, err)
			}
			return runCreate(a, cluster{dir: dir, nodes: nodes, maxLease: maxLease})
		},
	}
	flags := cmd.Flags()
	flags.DurationVar(&maxLease, "max-lease", time.Hour,
		"longest lease that a client may ask for; if most nodes\nlose their disks, no lock can be granted for this long")
	flags.BoolVar(&renew, "renew", false, "issue new node certificates from the CA in DIR, and\nchange nothing else")
	return cmd
}

// looksLikeNode reports whether arg is NAME=HOST rather than a path.
func looksLikeNode(arg string) bool {
	name, _, found := strings.Cut(arg, "=")
	return found && nodeNamePattern.MatchString(name)
}

func runCreate(a *cli.App, c cluster) error {
	files, err := c.files(time.Now())
	if err != nil {
		return err
	}
	if err := createFolder(c.dir, files); err != nil {
		return err
	}
	if !a.Quiet {
		a.PrintStderr("Created %s. Install the package on each node, then run:\n\n", c.dir)
	}
	_, err = fmt.Fprint(a.Stdout, installCommands(c))
	return err
}

func runRenew(a *cli.App, dir string) error {
	nodes, expiry, err := renewCertificates(dir, time.Now())
	if err != nil {
		return fmt.Errorf("--renew: %w", err)
	}
	if !a.Quiet {
		a.PrintStderr("The new certificates last until %s. Copy them; each node loads its own within five seconds:\n\n", expiry.Format(time.DateOnly))
	}
	_, err = fmt.Fprint(a.Stdout, renewCommands(dir, nodes))
	return err
}
