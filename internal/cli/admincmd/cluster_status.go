package admincmd

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/lib/display"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (a *app) clusterStatus() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: "status", Short: "Show the nodes and moves, and whether the cluster can survive losing a node", Args: command.Args(0, 0),
		Long: "Show the nodes and the moves of shards, and whether the cluster can survive losing a node.\n\n" +
			"DISK is how much of the room for replicas they fill. It is lower than df's figure, because\n" +
			"it counts reusable log files as room, and leaves out all other files.\n" +
			"With -o wide, also show where each shard is, and in a cluster its load as a five-minute average.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			var s apitypes.Cluster
			if err := c.Ask(cmd.Context(), "GET", "/v1/cluster", nil, &s); err != nil {
				return err
			}
			return a.Show(s, func(w io.Writer, wide bool) error { return showCluster(w, &s, wide) })
		},
	}
	return a.FormatFlag(a.APIFlags(cmd, &c))
}

// healthMeanings explains the cluster health states for which the server sends no reason.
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
	meaning := healthMeanings[s.Health]
	if s.Health == "alone" && len(s.Nodes) > 1 {
		meaning = "one node holds all data, and the others are gateways; 'polylog cluster invite' lets another one join"
	}
	if why := cmp.Or(s.Why, meaning); why != "" {
		fmt.Fprintf(w, "  %s\n", why)
	}
	if s.Warning != "" {
		fmt.Fprintf(w, "  warning: %s\n", s.Warning)
	}
	if s.Clock != nil {
		fmt.Fprintf(w, "  %s: %s\n", s.Clock.Status, s.Clock.Message)
	}
	if len(s.Nodes) > 0 && s.Level < s.HighestLevel {
		fmt.Fprintf(w, "  the upgrade is not final (feature level %d of %d); see 'polylog cluster finish-upgrade --help'\n", s.Level, s.HighestLevel)
	}
	if err := cmp.Or(showNodes(w, s.Nodes), showMoves(w, s.Moves)); err != nil || !wide {
		return err
	}
	return showShards(w, s)
}

func showShards(w io.Writer, s *apitypes.Cluster) error {
	fmt.Fprintln(w)
	columns := []string{"SHARD", "LEADER", "VOTERS", "LEARNERS", "BEHIND", "SIZE"}
	if !s.Standalone() {
		columns = append(columns, "WRITTEN/S", "LEADER READ/S", "COMMANDS/S", "BUSIEST PARTITIONS")
	}
	t := command.NewTable(w, columns...)
	for _, x := range s.Shards {
		cells := []any{
			x.ID, nodeCell(x.Leader), command.JoinNumbers(x.Voters), command.JoinNumbers(x.Learners),
			x.Behind, command.TextIf(display.Size(int64(x.Bytes)), x.Bytes > 0),
		}
		t.Row(append(cells, loadCells(x.Load)...)[:len(columns)]...)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	if s.Standalone() {
		fmt.Fprintln(w, "  the size and load of shards are measured only in a cluster")
	}
	for _, x := range s.Shards {
		if x.Advice != "" {
			fmt.Fprintf(w, "  shard %d: %s\n", x.ID, x.Advice)
		}
	}
	return nil
}

// loadCells returns the four cells that show a shard's load, which may be nil.
func loadCells(l *apitypes.ShardLoad) []any {
	if l == nil {
		return []any{"", "", "", ""}
	}
	var busiest []string
	for _, p := range l.Busiest {
		busiest = append(busiest, fmt.Sprintf("%s (%s/s)", p.Name(), display.Size(int64(p.Bytes))))
	}
	return []any{display.Size(int64(l.Written)), display.Size(int64(l.Read)), l.Commands, strings.Join(busiest, ", ")}
}

func showNodes(w io.Writer, nodes []apitypes.ClusterNode) error {
	if len(nodes) == 0 {
		return nil
	}
	fmt.Fprintln(w)
	t := command.NewTable(w, "NODE", "ADDRESS", "STATE", "LEADS", "KEEPS", "VERSION", "RACK", "DISK", "SAFE TO STOP")
	for i := range nodes {
		n := &nodes[i]
		var keeps any = n.Keeps
		if n.Gateway {
			keeps = "gateway"
		}
		safe := ""
		if n.SafeToStop != nil {
			safe = cmp.Or(command.TextIf("yes", n.SafeToStop.Safe), "no")
		}
		unfit := ""
		if n.State == "alive" && len(n.Unfit) > 0 { // any other state is a reason itself
			unfit = n.Unfit[0]
		}
		t.Row(n.ID, n.Address, command.JoinNonEmpty(n.State, unfit, command.TextIf("retiring", n.Retiring)),
			n.Leads, keeps, n.Version, n.Rack, n.DiskText(), safe)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	showNodeNotes(w, nodes)
	return nil
}

// showNodeNotes says why nodes are not safe to stop, once for each cause, and what to do about lost and
// retiring ones.
func showNodeNotes(w io.Writer, nodes []apitypes.ClusterNode) {
	var causes []string
	unsafe := map[string][]uint64{}
	for i := range nodes {
		if stop := nodes[i].SafeToStop; stop != nil && !stop.Safe {
			if unsafe[stop.Why] == nil {
				causes = append(causes, stop.Why)
			}
			unsafe[stop.Why] = append(unsafe[stop.Why], nodes[i].ID)
		}
	}
	for _, why := range causes {
		fmt.Fprintf(w, "  not safe to stop node%s %s: %s\n", command.TextIf("s", len(unsafe[why]) > 1), command.JoinNumbers(unsafe[why]), why)
	}
	for i := range nodes {
		if n := &nodes[i]; n.Advice != "" {
			fmt.Fprintf(w, "  node %d: %s\n", n.ID, n.Advice)
		}
	}
}

func showMoves(w io.Writer, moves []apitypes.ClusterMove) error {
	if len(moves) == 0 {
		return nil
	}
	fmt.Fprintln(w)
	t := command.NewTable(w, "MOVING SHARD", "FROM", "TO", "REASON", "PROGRESS")
	for _, m := range moves {
		progress := strings.TrimSuffix(m.State+": "+m.Why, ": ")
		if m.State == apitypes.MoveRunning {
			progress = display.Size(int64(m.CopiedBytes)) + " of " + display.Size(int64(m.Bytes))
		}
		t.Row(m.Shard, nodeCell(m.From), nodeCell(m.To), m.Reason, progress)
	}
	return t.Flush()
}

// nodeCell returns a node's id, or "" for none.
func nodeCell(id uint64) string { return command.TextIf(fmt.Sprint(id), id != 0) }
