package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/server"
	"github.com/polylog-mq/polylog/internal/server/config"
)

func (a *App) clusterCommand() *cobra.Command {
	return noun("cluster", "Let other nodes join, and see how they are",
		a.clusterInvite(), a.clusterStatus(), a.clusterDrain(), a.clusterSafe(), a.clusterFinishUpgrade(), a.clusterRecover())
}

func (a *App) clusterInvite() *cobra.Command {
	var c adminClient
	var asked apitypes.Invite
	cmd := &cobra.Command{
		Use: "invite", Short: "Print an invitation for one more node, good for an hour", Args: arguments(0, 0),
		Long: "Print an invitation for one more node, good for an hour. It is a secret.\n\n" +
			"The first one has the server listen for other nodes: --listen names an address of its machine that they\n" +
			"can reach, unless it was started with --cluster-listen. The server goes on meanwhile, and remembers the address.",
		Example: "  polylog cluster invite --listen 10.0.0.1:7633\n" +
			"  polylog serve --cluster-join TOKEN        on the other machine, with an empty data folder",
		RunE: func(cmd *cobra.Command, _ []string) error {
			var invitation apitypes.Invitation
			if err := c.ask(cmd.Context(), "POST", "/v1/cluster/invitations", &asked, &invitation); err != nil {
				return err
			}
			if _, err := fmt.Fprintln(a.Out, invitation.Token); err != nil || !terminal(a.Out) {
				return err
			}
			_, err := fmt.Fprint(a.Out, "\nThis token is a secret, and admits one node within an hour. Start that node with an empty data folder:\n"+
				"  polylog serve --cluster-join TOKEN\n")
			return err
		},
	}
	cmd.Flags().StringVar(&asked.Listen, "listen", "", "address to listen on for other nodes, host:port; not needed once there is one")
	cmd.Flags().StringVar(&asked.Advertise, "advertise", "", "host:port by which they reach it, if that is another one")
	return a.adminFlags(cmd, &c)
}

func (a *App) clusterStatus() *cobra.Command {
	var c adminClient
	cmd := &cobra.Command{
		Use: "status", Short: "Show the nodes, and whether one of them can be lost", Args: arguments(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var s apitypes.Cluster
			if err := c.ask(cmd.Context(), "GET", "/v1/cluster", nil, &s); err != nil {
				return err
			}
			return a.show(s, func(w io.Writer, wide bool) error { return showCluster(w, &s, wide) })
		},
	}
	return a.formatFlag(a.adminFlags(cmd, &c))
}

func (a *App) clusterDrain() *cobra.Command {
	var c adminClient
	cmd := &cobra.Command{
		Use: "drain NODE", Short: "Have others lead what a node leads, until its process ends", Args: arguments(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := c.ask(cmd.Context(), "POST", "/v1/cluster/nodes/"+url.PathEscape(args[0])+"/drain", nil, nil); err != nil {
				return err
			}
			_, err := fmt.Fprintf(a.Out, "node %s leads nothing; it will again once it is restarted\n", args[0])
			return err
		},
	}
	return a.adminFlags(cmd, &c)
}

func (a *App) clusterSafe() *cobra.Command {
	var c adminClient
	cmd := &cobra.Command{
		Use: "safe-to-stop NODE", Short: "Succeed if a node can be stopped without anybody noticing", Args: arguments(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var answer apitypes.SafeToStop
			if err := c.ask(cmd.Context(), "GET", "/v1/cluster/nodes/"+url.PathEscape(args[0])+"/safe-to-stop", nil, &answer); err != nil {
				return err
			}
			if !answer.Safe {
				return hinted{fmt.Errorf("it is not safe to stop node %s: %s", args[0], answer.Why), "'polylog cluster status' shows more", exitRefused}
			}
			_, err := fmt.Fprintf(a.Out, "node %s can be stopped\n", args[0])
			return err
		},
	}
	return a.adminFlags(cmd, &c)
}

func (a *App) clusterFinishUpgrade() *cobra.Command {
	var c adminClient
	cmd := &cobra.Command{
		Use: "finish-upgrade", Short: "Make an upgrade final now, so that its new features can be used", Args: arguments(0, 0),
		Long: "Raise the feature level to that of the new version, without waiting for --cluster-upgrade-after.\n\n" +
			"All nodes must be reachable and run the new version. Afterwards no node can go back to an older one.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			var s apitypes.Cluster
			if err := c.ask(cmd.Context(), "POST", "/v1/cluster/finish-upgrade", nil, &s); err != nil {
				return err
			}
			_, err := fmt.Fprintf(a.Out, "the upgrade is final: feature level %d\n", s.Level)
			return err
		},
	}
	return a.adminFlags(cmd, &c)
}

// healthMeanings explains the kinds of health for which the server gives no reason.
var healthMeanings = map[string]string{
	"alone": "there is one node; 'polylog cluster invite' lets another one join",
	"ok":    "any one node can be lost",
}

func showCluster(w io.Writer, s *apitypes.Cluster, wide bool) error {
	health := s.Health
	if s.Unavailable {
		health = "unavailable"
	}
	fmt.Fprintf(w, "%s: %s\n", strings.TrimSpace("cluster "+s.ID), health)
	if why := cmp.Or(s.Why, healthMeanings[s.Health]); why != "" {
		fmt.Fprintf(w, "  %s\n", why)
	}
	if s.Warning != "" {
		fmt.Fprintf(w, "  warning: %s\n", s.Warning)
	}
	if len(s.Nodes) > 0 && s.Level < s.HighestLevel {
		fmt.Fprintf(w, "  the upgrade is not final (feature level %d of %d); see 'polylog cluster finish-upgrade --help'\n", s.Level, s.HighestLevel)
	}
	if len(s.Nodes) > 0 {
		fmt.Fprintln(w)
		t := newTable(w, "NODE", "ADDRESS", "STATE", "LEADS", "KEEPS", "VERSION")
		for _, n := range s.Nodes {
			t.row(n.ID, n.Address, n.State, n.Leads, n.Keeps, n.Version)
		}
		if err := t.flush(); err != nil {
			return err
		}
	}
	if !wide {
		return nil
	}
	fmt.Fprintln(w)
	t := newTable(w, "SHARD", "LEADER", "VOTERS", "LEARNERS", "BEHIND")
	for _, x := range s.Shards {
		leader := ""
		if x.Leader != 0 {
			leader = fmt.Sprint(x.Leader)
		}
		t.row(x.ID, leader, joined(x.Voters), joined(x.Learners), x.Behind)
	}
	return t.flush()
}

func (a *App) clusterRecover() *cobra.Command {
	var dir string
	var sure bool
	cmd := &cobra.Command{
		Use: "recover", Short: "Go on with one node when the majority is lost for good", Args: arguments(0, 0),
		Long: "Make the node of a data folder, which must not run, the only one of its cluster. It is for who has lost so many\n" +
			"nodes for good that no majority is left.\n\n" +
			"What only the lost nodes had is gone, which may be the latest of what was acknowledged: choose the folder of the\n" +
			"node that ran last. The others never come back, even if their disks do. Start the node afterwards and invite new ones.\n\n" +
			"Recover one folder only. The command refuses while another node answers at its last known address.",
		Example: "  polylog cluster recover --data-dir /var/lib/polylog --lose-the-others",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !sure {
				return hinted{errors.New("this gives up all other nodes of the cluster for good"), "say --lose-the-others if no majority of them can ever run again", exitUsage}
			}
			c := config.Default()
			c.Data.Dir = dir
			id, err := server.Recover(cmd.Context(), server.Options{Config: c, Version: a.Version, Logger: a.logger(&c)})
			if err != nil {
				return refusal(err)
			}
			_, err = fmt.Fprintf(a.Out, "node %d is the only one of its cluster now; start it, and invite others\n", id)
			return err
		},
	}
	cmd.Flags().StringVar(&dir, "data-dir", config.Default().Data.Dir, "folder of the node that is left")
	cmd.Flags().BoolVar(&sure, "lose-the-others", false, "yes, they are lost")
	return cmd
}
