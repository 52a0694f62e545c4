package admincmd

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// clusterPollInterval is how often a command that waits for moves reads the cluster's status.
const clusterPollInterval = 250 * time.Millisecond

// retirement is the command 'cluster retire'.
type retirement struct {
	app                           *app
	client                        command.APIClient
	cancel, noWait, ignoreMissing bool
}

func (a *app) clusterRetire() *cobra.Command {
	r := &retirement{app: a}
	cmd := &cobra.Command{
		Use: "retire NODE...", Short: "Move all data off nodes, and remove them permanently", Args: command.Args(1, -1),
		Long: "Move the replicas of each NODE to the other nodes, and then remove it permanently; its process exits.\n" +
			"NODE is an id or a cluster address. A gateway must be stopped first. If one NODE is refused, none is retired.\n\n" +
			"The command waits until the nodes are gone. Interrupting it does not stop the moves: use --cancel.",
		Example: "  polylog cluster retire 4 5\n  polylog cluster retire 5 --cancel",
		RunE:    func(cmd *cobra.Command, args []string) error { return r.run(cmd.Context(), args) },
	}
	cmd.Flags().BoolVar(&r.cancel, "cancel", false, "let retiring nodes stay")
	cmd.Flags().BoolVar(&r.noWait, "no-wait", false, "return as soon as the moves are planned")
	cmd.Flags().BoolVar(&r.ignoreMissing, "ignore-missing", false,
		"skip an address at which the cluster has no node, for example because it is retired already")
	return a.APIFlags(cmd, &r.client)
}

func (r *retirement) run(ctx context.Context, names []string) error {
	var s apitypes.Cluster
	if err := r.client.Ask(ctx, "GET", "/v1/cluster", nil, &s); err != nil {
		return err
	}
	ids, err := r.resolve(&s, names)
	switch {
	case err != nil || len(ids) == 0:
		return err
	case !r.cancel && !r.noWait && slices.Contains(ids, s.Node) && len(s.Nodes) > 1:
		return command.Hinted(fmt.Errorf("node %d cannot report the end of its own retirement", s.Node),
			"ask a node that stays, with --http, or add --no-wait", command.ExitUsage)
	}
	method := "POST"
	if r.cancel {
		method = "DELETE"
	}
	if err := r.client.Ask(ctx, method, "/v1/cluster/nodes/"+command.JoinNumbers(ids)+"/retire", nil, nil); err != nil {
		return err
	}
	if r.cancel || r.noWait {
		for _, id := range ids {
			fmt.Fprintf(r.app.Out, "node %d %s\n", id, r.outcome(&s, id))
		}
		return nil
	}
	return r.app.followMoves(ctx, &r.client, func(s *apitypes.Cluster) (string, []apitypes.ClusterMove, error) {
		var doing string
		doing, ids, err = r.progress(s, ids)
		return doing, slices.DeleteFunc(s.Moves, func(m apitypes.ClusterMove) bool { return !slices.Contains(ids, m.From) }), err
	})
}

// resolve returns the ids of the nodes that are named by id or by address.
func (r *retirement) resolve(s *apitypes.Cluster, names []string) (ids []uint64, _ error) {
	// A starting node's list can be stale, so it cannot resolve addresses. But it takes the id of a lost node
	// that keeps an upgraded cluster from starting.
	unlisted := func(name string) bool {
		return !slices.ContainsFunc(s.Nodes, func(n apitypes.ClusterNode) bool { return strconv.FormatUint(n.ID, 10) == name })
	}
	if s.Health == apitypes.ClusterStarting && (r.cancel || s.Leader == 0 || slices.ContainsFunc(names, unlisted)) {
		return nil, command.Hinted(fmt.Errorf("the node is starting: %s", s.Why),
			"try again when it is ready, or ask another node", command.ExitRefused)
	}
	for _, name := range names {
		before := len(ids)
		for i := range s.Nodes {
			if strings.EqualFold(s.Nodes[i].Address, name) {
				ids = append(ids, s.Nodes[i].ID)
			}
		}
		switch id, err := strconv.ParseUint(name, 10, 64); {
		case err == nil && (id == 0 || id > math.MaxInt32):
			return nil, command.Hinted(fmt.Errorf("%q is not a node id", name), "'polylog cluster status' lists the nodes", command.ExitUsage)
		case err == nil:
			ids = append(ids, id)
		case len(ids) == before && !r.ignoreMissing:
			return nil, command.Hinted(fmt.Errorf("no node has the id or address %q", name),
				"'polylog cluster status' lists the nodes", command.ExitNotFound)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(ids))), nil
}

// outcome says what a command that does not wait has done to a node, given the status before.
func (r *retirement) outcome(before *apitypes.Cluster, id uint64) string {
	switch i := slices.IndexFunc(before.Nodes, func(n apitypes.ClusterNode) bool { return n.ID == id }); {
	case r.cancel && i >= 0 && before.Nodes[i].Retiring:
		return "stays"
	case r.cancel:
		return "was not retiring"
	case i < 0 || before.Nodes[i].Gateway:
		return "is retired"
	}
	return "is retiring; 'polylog cluster status' lists it until it is gone"
}

// progress reports the nodes that are gone, and returns the others with a description of what is left.
func (r *retirement) progress(s *apitypes.Cluster, ids []uint64) (doing string, left []uint64, _ error) {
	replicas := 0
	for _, id := range ids {
		switch i := slices.IndexFunc(s.Nodes, func(n apitypes.ClusterNode) bool { return n.ID == id }); {
		case i < 0:
			r.client.Progress.Clear()
			fmt.Fprintf(r.app.Out, "node %d is retired\n", id)
		case !s.Nodes[i].Retiring:
			return "", nil, command.HintedError{Err: fmt.Errorf("the retirement of node %d was cancelled", id), Code: command.ExitRefused}
		default:
			left, replicas = append(left, id), replicas+s.Nodes[i].Keeps
		}
	}
	return command.TextIf("retiring, "+command.Plural(replicas, "replica")+" left", len(left) > 0), left, nil
}

func (a *app) clusterMove() *cobra.Command {
	var c command.APIClient
	var move apitypes.NewMove
	var noWait bool
	cmd := &cobra.Command{
		Use: "move SHARD --from NODE --to NODE", Short: "Move a shard's replica to another node", Args: command.Args(1, 1),
		Long: "Move one replica of a shard to a node that has none, and wait until it has arrived.\n\n" +
			"All nodes must run with --cluster-balance off, because balancing would undo the move.\n" +
			"'polylog cluster status -o wide' shows where each shard is.",
		Example: "  polylog cluster move 7 --from 2 --to 5",
		RunE: func(cmd *cobra.Command, args []string) error {
			shard, err := strconv.ParseUint(args[0], 10, 32)
			if err != nil || move.From == 0 || move.To == 0 {
				return command.Usage(errors.New("give a shard's number, and the ids of two nodes with --from and --to"), cmd.CommandPath())
			}
			if err := c.Ask(cmd.Context(), "POST", fmt.Sprintf("/v1/cluster/shards/%d/move", shard), &move, nil); err != nil {
				return err
			}
			outcome := "is moving"
			if !noWait {
				outcome, err = "has moved", a.followMoves(cmd.Context(), &c, watchMove(uint32(shard), move))
			}
			if err == nil {
				_, err = fmt.Fprintf(a.Out, "shard %d %s from node %d to node %d\n", shard, outcome, move.From, move.To)
			}
			return err
		},
	}
	cmd.Flags().Uint64Var(&move.From, "from", 0, "the node that gives up its replica")
	cmd.Flags().Uint64Var(&move.To, "to", 0, "the node that gets the replica")
	cmd.Flags().BoolVar(&noWait, "no-wait", false, "return as soon as the move has begun")
	return a.APIFlags(cmd, &c)
}

// moveWatcher judges the cluster's status. It returns what is left to do, or "" at the end, and the
// moves that the command waits for.
type moveWatcher func(*apitypes.Cluster) (doing string, moves []apitypes.ClusterMove, err error)

// watchMove returns the watcher of one move.
func watchMove(shard uint32, move apitypes.NewMove) moveWatcher {
	doing, doubts := fmt.Sprint("moving shard ", shard), 0
	return func(s *apitypes.Cluster) (string, []apitypes.ClusterMove, error) {
		moves := slices.DeleteFunc(s.Moves, func(m apitypes.ClusterMove) bool { return m.Shard != shard || m.To != move.To })
		arrived := func(x apitypes.ClusterShard) bool {
			return x.ID == shard && slices.Contains(x.Voters, move.To) && !slices.Contains(x.Voters, move.From)
		}
		switch {
		case len(moves) > 0:
			return doing, moves, nil
		case slices.ContainsFunc(s.Shards, arrived):
			return "", nil, nil
		case doubts < maxMoveDoubts:
			doubts++
			return doing, nil, nil
		}
		return "", nil, command.Hinted(fmt.Errorf("the cluster has given up the move to node %d", move.To),
			"'polylog cluster status' shows that node's state", command.ExitRefused)
	}
}

// maxMoveDoubts is how many polls may show neither a move nor its result. A node without a replica
// learns the new voters from the leader's next report, up to a few seconds after the move has ended.
const maxMoveDoubts = 20

// followMoves polls the cluster's status and shows the progress, until the watcher reports the end.
// As with other changes, --timeout limits the whole wait only if the flag was given.
func (a *app) followMoves(ctx context.Context, c *command.APIClient, watch moveWatcher) error {
	defer c.Progress.Clear()
	began, printer := time.Now(), command.ProgressPrinter{Line: &c.Progress, Stderr: a.Err, Held: apitypes.MoveBlocked}
	poll := time.NewTicker(clusterPollInterval)
	defer poll.Stop()
	for {
		var s apitypes.Cluster
		if err := c.Ask(ctx, "GET", "/v1/cluster", nil, &s); err != nil {
			return fmt.Errorf("the moves continue, but their progress is unknown: %w", err)
		}
		if s.Health != apitypes.ClusterStarting { // a starting node may not know its members yet
			doing, moves, err := watch(&s)
			if doing == "" || err != nil {
				return err
			}
			printer.Verb = doing
			printer.Show(sumMoves(moves), time.Since(began))
		}
		if c.TimeoutFlag.Changed && time.Since(began) >= c.Limit {
			return command.Hinted(fmt.Errorf("not finished after %s", c.Limit),
				"the moves continue; 'polylog cluster status' shows them", command.ExitRefused)
		}
		select {
		case <-poll.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func sumMoves(moves []apitypes.ClusterMove) *apitypes.Progress {
	var p apitypes.Progress
	for _, m := range moves {
		p.Bytes, p.TotalBytes = p.Bytes+int64(m.CopiedBytes), p.TotalBytes+int64(m.Bytes)
		if m.State == apitypes.MoveBlocked {
			p.Problem = fmt.Sprintf("shard %d: %s", m.Shard, m.Why)
		}
	}
	return &p
}
