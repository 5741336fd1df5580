package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"holdfast/internal/httpapi"
)

func newMemberCmd(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "member",
		Short: "List, check and remove the members of a cluster",
		Long: `List, check and remove the members of a cluster. In Raft mode, a node is added
automatically when it is in HOLDFAST_PEERS and starts with an empty data directory.`,
		Example: `  holdfast member list
  holdfast member can-stop n2
  holdfast member remove n4`,
		Args: exactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return usageError(cmd, errors.New("the subcommand is missing"))
		},
	}
	cmd.AddCommand(newMemberListCmd(a), newMemberCanStopCmd(a), newMemberRemoveCmd(a))
	return cmd
}

func newMemberRemoveCmd(a *app) *cobra.Command {
	var f operatorFlags
	cmd := &cobra.Command{
		Use:   "remove NODE",
		Short: "Remove a stopped node from a Raft cluster",
		Long: `Remove a stopped node from a Raft cluster, so that it no longer counts toward the
quorum. At least three voters must remain. Then take it out of HOLDFAST_PEERS.

Exit codes: 0 removed; 69 no node is active; 125 not confirmed, no server, or refused.`,
		Example:           "  holdfast member remove n4 --yes",
		Args:              exactArgs("NODE"),
		ValidArgsFunction: a.completeNodes(&f.http, notActive),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.newAPIClient(&f.http, findActiveTimeout)
			if err != nil {
				return err
			}
			defer c.Close()
			name := args[0]
			if err := a.confirm(&f, fmt.Sprintf("Remove %s from the cluster?", displayText(name))); err != nil {
				return err
			}
			if err := c.Post(cmd.Context(), "/v1/admin/remove-member", map[string]any{"name": name}, nil); err != nil {
				return explainHTTPError(err)
			}
			if f.output == outputJSON {
				return writeJSON(a.stdout, map[string]any{"status": "removed", "name": name})
			}
			_, err = fmt.Fprintf(a.stdout, "%s was removed\n", displayText(name))
			return err
		},
	}
	f.register(cmd)
	return cmd
}

// describeRaft returns the line that status prints about a Raft cluster.
func describeRaft(r *httpapi.Raft) string {
	if r.Voters == 0 {
		return "Raft mode: the cluster has not formed yet"
	}
	var names []string
	for _, m := range r.Members {
		name := displayText(m.Name)
		if !m.Voter {
			name += " (learner)"
		}
		names = append(names, name)
	}
	return fmt.Sprintf("Raft mode, term %d: %d of %d voters reachable, quorum %d; members: %s",
		r.Term, r.Reachable, r.Voters, r.Voters/2+1, strings.Join(names, ", "))
}

// unlistedMembers returns the Raft members that are missing from the peer list but still count
// toward the quorum.
func (s *clusterStatus) unlistedMembers() (names []string) {
	if s.Raft == nil {
		return nil
	}
	for _, m := range s.Raft.Members {
		if m.Name != "" && !slices.ContainsFunc(s.Nodes, func(n nodeStatus) bool { return n.Name == m.Name }) {
			names = append(names, m.Name)
		}
	}
	return names
}
