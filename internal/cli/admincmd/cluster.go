package admincmd

import (
	"errors"
	"fmt"
	"net/url"
	"slices"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/state/member"
)

func (a *app) clusterCommand() *cobra.Command {
	return command.Noun("cluster", "Add and retire nodes, show their status, and maintain the cluster",
		a.clusterInvite(), a.clusterStatus(), a.clusterDrain(), a.clusterRetire(), a.clusterMove(), a.clusterSafe(), a.clusterWaitReady(),
		a.clusterFinishUpgrade(), a.clusterRecover())
}

func (a *app) clusterInvite() *cobra.Command {
	var c command.APIClient
	var asked apitypes.Invite
	cmd := &cobra.Command{
		Use: "invite", Short: "Print a join token for one more node, valid for an hour", Args: command.Args(0, 0),
		Long: "Print a join token for one more node, valid for an hour. Keep it secret.\n\n" +
			"The first invitation opens the cluster listener. Give --listen an address that the other nodes can reach,\n" +
			"unless the server was started with --cluster-listen. The server keeps running and stores the address.",
		Example: "  polylog cluster invite --listen 10.0.0.1:7633\n" +
			"  polylog serve --cluster-join TOKEN        on the other machine, with an empty data folder",
		RunE: func(cmd *cobra.Command, _ []string) error {
			var invitation apitypes.Invitation
			if err := c.Ask(cmd.Context(), "POST", "/v1/cluster/invitations", &asked, &invitation); err != nil {
				return err
			}
			if _, err := fmt.Fprintln(a.Out, invitation.Token); err != nil || !command.IsTerminal(a.Out) {
				return err
			}
			_, err := fmt.Fprint(a.Out, "\nThis token is a secret, and admits one node within an hour. Start that node with an empty data folder:\n"+
				"  polylog serve --cluster-join TOKEN\n")
			return err
		},
	}
	cmd.Flags().StringVar(&asked.Listen, "listen", "", "address to listen on for other nodes, host:port; needed only the first time")
	cmd.Flags().StringVar(&asked.Advertise, "advertise", "", "host:port at which other nodes reach this one, if it differs from --listen")
	return a.APIFlags(cmd, &c)
}

func (a *app) clusterDrain() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: "drain NODE", Short: "Move all leadership away from a node until it restarts", Args: command.Args(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := c.Ask(cmd.Context(), "POST", "/v1/cluster/nodes/"+url.PathEscape(args[0])+"/drain", nil, nil); err != nil {
				return err
			}
			_, err := fmt.Fprintf(a.Out, "node %s leads nothing until it is restarted\n", args[0])
			return err
		},
	}
	return a.APIFlags(cmd, &c)
}

func (a *app) clusterSafe() *cobra.Command {
	var c command.APIClient
	var rack string
	cmd := &cobra.Command{
		Use:   "safe-to-stop {NODE | --rack RACK}",
		Short: "Succeed if a node, or all nodes of a rack, can be stopped without an outage",
		Args:  command.Args(0, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if (rack == "") == (len(args) == 0 || args[0] == "") {
				return command.Usage(errors.New("give either a node's id or --rack"), cmd.CommandPath())
			}
			what, path := "rack "+rack, c.Path("cluster/racks", rack, "safe-to-stop")
			if rack == "" {
				what, path = "node "+args[0], "/v1/cluster/nodes/"+url.PathEscape(args[0])+"/safe-to-stop"
			}
			var answer apitypes.SafeToStop
			if err := c.Ask(cmd.Context(), "GET", path, nil, &answer); err != nil {
				return err
			}
			if !answer.Safe {
				return command.Hinted(fmt.Errorf("it is not safe to stop %s: %s", what, answer.Why),
					"'polylog cluster status' shows more", command.ExitRefused)
			}
			_, err := fmt.Fprintf(a.Out, "%s can be stopped\n", what)
			return err
		},
	}
	cmd.Flags().StringVar(&rack, "rack", "", "ask about all nodes of this rack together")
	return a.APIFlags(cmd, &c)
}

// checkUpgraded returns an error if the answering node is of an earlier release than this program,
// and other nodes are not. Such a node knows no higher feature level, so it reports success.
func checkUpgraded(s *apitypes.Cluster) error {
	i := slices.IndexFunc(s.Nodes, func(n apitypes.ClusterNode) bool { return n.ID == s.Node })
	if i < 0 || s.HighestLevel >= member.HighestLevel {
		return nil
	}
	for _, n := range s.Nodes {
		if own := s.Nodes[i].Version; n.Alive && n.Version != own {
			return fmt.Errorf("the upgrade is not final: node %d runs version %q, and node %d runs %q; upgrade all nodes first", s.Node, own, n.ID, n.Version)
		}
	}
	return nil
}

func (a *app) clusterFinishUpgrade() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: "finish-upgrade", Short: "Make an upgrade final now, so that its new features can be used", Args: command.Args(0, 0),
		Long: "Raise the feature level to that of the new version, without waiting for --cluster-upgrade-after.\n\n" +
			"All nodes must be reachable and run the new version. Afterwards no node can go back to an older one.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			var s apitypes.Cluster
			if err := c.Ask(cmd.Context(), "POST", "/v1/cluster/finish-upgrade", nil, &s); err != nil {
				return err
			}
			if err := checkUpgraded(&s); err != nil {
				return err
			}
			_, err := fmt.Fprintf(a.Out, "the upgrade is final: feature level %d\n", s.Level)
			return err
		},
	}
	return a.APIFlags(cmd, &c)
}
