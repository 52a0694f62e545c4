package admincmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/cli/startcmd"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/storage"
	"github.com/polylog-mq/polylog/internal/server"
	"github.com/polylog-mq/polylog/internal/server/config"
)

// shownTopics is how many of a shard's topics the plan of a recovery names, and how many queries any text.
const shownTopics = 20

func (a *app) clusterRecover() *cobra.Command {
	var c command.APIClient
	var dir string
	var sure bool
	var shard uint32
	var lose []uint
	cmd := &cobra.Command{
		Use: "recover", Short: "Continue after a majority is permanently lost", Args: command.Args(0, 0),
		Long: "Use this only if a majority of the nodes, or of one shard's replicas, is permanently lost. Data that only the lost\n" +
			"nodes had is gone, possibly including acknowledged writes. Those nodes can never rejoin, even if their disks are recovered.\n\n" +
			"With --shard, a running cluster continues that shard from its best remaining replica, or from the backup. Shard 0 is the\n" +
			"metadata. Without --lose-nodes the command only says what would be lost.\n\n" +
			"Otherwise it turns a stopped node that has every shard into the only member of its cluster. Choose the node that ran last,\n" +
			"and recover one folder only. The command refuses while another node answers at its last known address. Afterwards start\n" +
			"the node and invite new ones.",
		Example: "  polylog cluster recover --shard 5\n  polylog cluster recover --shard 5 --lose-nodes 4,6\n" +
			"  polylog cluster recover --data-dir /var/lib/polylog --lose-the-others",
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch given := cmd.Flags().Changed; {
			case given("shard") && (given("data-dir") || sure), !given("shard") && given("lose-nodes"):
				return command.Hinted(errors.New("these flags do not go together"),
					"use --shard with --lose-nodes, or --data-dir with --lose-the-others", command.ExitUsage)
			case given("shard"):
				return a.recoverShard(cmd.Context(), &c, shard, lose)
			case !sure:
				return command.Hinted(
					errors.New("this permanently removes all other nodes from the cluster, and gives the offsets of the records that only they had to new ones"),
					"add --lose-the-others if a majority of the nodes can never run again", command.ExitUsage,
				)
			}
			settings := config.Default()
			settings.Data.Dir = dir
			id, err := server.Recover(cmd.Context(), server.Options{Config: settings, Version: a.Version, Logger: a.Logger(&settings)})
			if err != nil {
				return startcmd.ExplainRefusal(err)
			}
			_, err = fmt.Fprintf(a.Out, "node %d is the only one of its cluster now; start it, and invite others\n"+
				"they must have empty folders: a second recovered folder would be a second cluster\n%s\n",
				id, storage.ReusedOffsets(filepath.Join(dir, storage.OffsetsFile)))
			return err
		},
	}
	cmd.Flags().StringVar(&dir, "data-dir", config.Default().Data.Dir, "data folder of the surviving node")
	cmd.Flags().BoolVar(&sure, "lose-the-others", false, "confirm that the other nodes are permanently lost")
	cmd.Flags().Uint32Var(&shard, "shard", 0, "the shard of a running cluster that has lost its majority")
	cmd.Flags().UintSliceVar(&lose, "lose-nodes", nil, "confirm that these nodes, the shard's silent ones, are permanently lost")
	return a.FormatFlag(a.APIFlags(cmd, &c))
}

// recoverShard shows the plan of a recovery or, if lose names nodes, carries it out.
func (a *app) recoverShard(ctx context.Context, c *command.APIClient, shard uint32, lose []uint) error {
	path := fmt.Sprintf("/v1/cluster/shards/%d/", shard)
	if len(lose) == 0 {
		var plan apitypes.Recovery
		if err := c.Ask(ctx, "GET", path+"recovery", nil, &plan); err != nil {
			return err
		}
		if err := a.Show(plan, func(w io.Writer, _ bool) error { return showRecovery(w, &plan, shownTopics) }); err != nil {
			return err
		}
		return command.Hinted(
			errors.New("nothing was changed"),
			fmt.Sprintf("add --lose-nodes %s if those nodes can never run again", command.JoinNumbers(plan.Lost)),
			command.ExitUsage,
		)
	}
	var asked apitypes.Recover
	for _, id := range lose {
		asked.Lose = append(asked.Lose, uint64(id))
	}
	var r apitypes.Recovered
	if err := c.Ask(ctx, "POST", path+"recover", &asked, &r); err != nil {
		return err
	}
	return a.Show(r, func(w io.Writer, _ bool) error { return showRecovered(w, &r) })
}

// showRecovery names at most the given number of topics.
func showRecovery(w io.Writer, r *apitypes.Recovery, topics int) error {
	what := "writes"
	if r.Shard == 0 {
		what = "changes of topics, users and other definitions"
	}
	loss := "ALL of the shard's data"
	if !r.Until.IsZero() {
		loss = fmt.Sprintf("acknowledged %s after %s", what, r.Until.Format(time.RFC3339Nano))
	}
	t := command.NewTable(w, "shard", fmt.Sprint(r.Shard))
	t.Row("lost nodes, retired permanently", command.JoinNumbers(r.Lost))
	t.Row("continues at", fmt.Sprintf("node %d, from %s", r.Keeper, map[string]string{
		"replica": "its replica",
		"backup":  "the backup",
		"nothing": "nothing",
	}[r.Source]))
	t.Row("may be lost", loss)
	if r.Shard != 0 {
		t.Row("affected", command.Plural(r.Partitions, "partition")+", and the offsets, transactions, keys and query state in this shard")
	}
	if r.Partitions > 0 {
		t.Row("offsets", "those of lost records are assigned again, so readers that store their own skip records until you move them back")
	}
	for _, topic := range r.Topics[:min(len(r.Topics), topics)] {
		text := fmt.Sprintf("%q in vhost %q, partition %s", topic.Name, topic.Tenant, command.JoinNumbers(topic.Partitions))
		if len(topic.Ends) > 0 {
			text += ", continues at offset " + command.JoinNumbers(topic.Ends)
		}
		t.Row("topic", text)
	}
	if len(r.Topics) > topics {
		t.Row("more topics", "-o json lists them")
	}
	for _, q := range r.Queries[:min(len(r.Queries), shownTopics)] {
		t.Row("query", fmt.Sprintf("%q in vhost %q may lack or repeat results afterwards; REFRESH its table, or create it anew", q.ID, q.Tenant))
	}
	if len(r.Queries) > shownTopics {
		t.Row("more queries", "-o json lists them")
	}
	if len(r.AlsoLost) > 0 {
		t.Row("also to be recovered", "shard"+command.TextIf("s", len(r.AlsoLost) > 1)+
			" "+command.JoinNumbers(r.AlsoLost)+"; without --lose-nodes, the command names each shard's own lost nodes")
	}
	return t.Flush()
}

func showRecovered(w io.Writer, r *apitypes.Recovered) error {
	if err := showRecovery(w, &r.Recovery, len(r.Topics)); err != nil { // no later command shows their offsets
		return err
	}
	var text strings.Builder
	fmt.Fprintf(&text, "\nshard %d has a leader again; restart its Kafka clients, and wait until 'polylog cluster status' says ok\n", r.Shard)
	if r.Warning != "" {
		fmt.Fprintln(&text, r.Warning)
	}
	if len(r.Transactions) > 0 {
		text.WriteString("these Kafka transactions were affected:\n")
	}
	byProducer := func(a, b apitypes.RecoveredTransaction) int { return cmp.Compare(a.Producer, b.Producer) }
	for _, t := range slices.SortedStableFunc(slices.Values(r.Transactions), byProducer) {
		fmt.Fprintf(&text, "  %s\n", describeRecoveredTransaction(&t))
	}
	if len(r.Transactions) > 0 {
		text.WriteString("a fenced or aborted transaction may have been committed in other partitions before the loss; " +
			"read them before you send its records again\n")
	}
	_, err := io.WriteString(w, text.String())
	return err
}

func describeRecoveredTransaction(t *apitypes.RecoveredTransaction) string {
	switch {
	case t.Outcome == "fenced":
		return fmt.Sprintf("fenced: transactional id %q (producer %d)", t.TransactionalID, t.Producer)
	case t.Outcome == "incomplete":
		return fmt.Sprintf("committed before the recovery, and may lack parts: transactional id %q (producer %d)", t.TransactionalID, t.Producer)
	case t.Partition != nil:
		return fmt.Sprintf("%s: the records of producer %d in topic %q, partition %d", t.Outcome, t.Producer, t.Topic, *t.Partition)
	}
	return fmt.Sprintf("%s: the offsets of producer %d in group %q", t.Outcome, t.Producer, t.Group)
}
