package datacmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/lib/display"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (a *app) mirrorCommand() *cobra.Command {
	return command.Noun("mirror", "Copy another cluster with the same offsets, and switch over to the copy",
		a.mirrorCreate(), a.mirrorStatus(), a.mirrorPause(), a.mirrorResume(), a.mirrorPromote(), a.mirrorFailover(),
		a.mirrorStartJobs(), a.mirrorDiverged(), a.mirrorDelete())
}

func (a *app) mirrorStatus() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: "status [NAME]", Short: "List the mirrors, or show one with its topics", Args: command.Args(0, 1), Aliases: []string{"list"},
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 {
				m, err := getMirror(cmd.Context(), &c, args[0])
				if err != nil {
					return err
				}
				return a.Show(m, func(w io.Writer, _ bool) error { return showMirror(w, m) })
			}
			var all []*apitypes.Mirror
			if err := c.Ask(cmd.Context(), "GET", "/v1/mirrors", nil, &all); err != nil {
				return err
			}
			return a.Show(all, func(w io.Writer, _ bool) error {
				t := command.NewTable(w, "NAME", "STATE", "FROM", "TOPICS", "LAG", "BEHIND", "PROBLEM")
				for _, m := range all {
					t.Row(m.Name, m.State, strings.Join(m.From, ","), len(m.Topics), m.LagRecords, mirrorLag(m.LagMs), m.Problem())
				}
				return t.Flush()
			})
		},
	}
	return a.FormatFlag(a.APIFlags(cmd, &c))
}

func getMirror(ctx context.Context, c *command.APIClient, name string) (*apitypes.Mirror, error) {
	m := new(apitypes.Mirror)
	return m, c.Ask(ctx, "GET", c.Path("mirrors", name, ""), nil, m)
}

func mirrorLag(ms int64) time.Duration {
	if lag := time.Duration(ms) * time.Millisecond; lag < time.Second {
		return lag
	}
	return time.Duration(ms/1000) * time.Second
}

func showMirror(w io.Writer, m *apitypes.Mirror) error {
	t := command.NewTable(w, "mirror", m.Name)
	t.Row("state", m.State)
	t.Row("from", strings.TrimSpace(strings.Join(m.From, ",")+
		" "+command.JoinNonEmpty(command.TextIf("tls", m.TLS), command.TextIf("user="+m.User, m.User != ""))))
	t.Row("copies", command.JoinNonEmpty("topics="+m.Settings.Topics, command.TextIf("groups="+m.Settings.Groups, m.Settings.Groups != ""),
		command.TextIf("acl-users="+m.Settings.ACLUsers, m.Settings.ACLs), command.TextIf("schemas="+m.Registry, m.Registry != "")))
	if m.OffsetsAt != nil && m.Settings.Groups != "" {
		t.Row("offsets", fmt.Sprintf("%s, as of %s", command.Plural(m.Groups, "group"), m.OffsetsAt.Format(time.RFC3339)))
	}
	if m.Items != nil {
		t.Row("strings, items", m.Items.String())
	}
	if len(m.Moved) > 0 {
		t.Row("moved groups", strings.Join(m.Moved, ","))
	}
	showHeldBack(t, m.HeldBack)
	t.Row("memory", describeMemory(m.MemoryBytes, m.MissingNodes))
	for _, problem := range m.Problems {
		t.Row("problem", problem)
	}
	if err := flushWithSkipped(t, m.Skipped); err != nil {
		return err
	}
	if len(m.Jobs) > 0 {
		fmt.Fprintln(w)
		if err := showMirrorJobs(w, m.Jobs); err != nil {
			return err
		}
	}
	if len(m.Topics) == 0 {
		return nil
	}
	fmt.Fprintln(w)
	return showMirrorTopics(w, m.Topics)
}

func showHeldBack(t *command.Table, users []string) {
	named := slices.DeleteFunc(slices.Clone(users), func(user string) bool { return user == "*" })
	if len(named) > 0 {
		t.Row("held back", "the grants to "+strings.Join(named, ",")+", because --acl-users does not name them")
	}
	if len(named) < len(users) {
		t.Row("narrowed", "the grants to * are copied only for the existing users that --acl-users names")
	}
}

func flushWithSkipped(t *command.Table, skipped []apitypes.SkippedTopic) error {
	for _, s := range skipped {
		t.Row("skipped", s.Topic+": "+s.Reason)
	}
	return t.Flush()
}

func showMirrorTopics(w io.Writer, topics []apitypes.MirrorTopic) error {
	t := command.NewTable(w, "TOPIC", "PARTITIONS", "STATE", "LAG", "BEHIND", "LATE", "REMARK")
	for i := range topics {
		x := &topics[i]
		t.Row(x.Name+command.TextIf(" in "+x.Vhost, x.Vhost != "/"), x.Partitions,
			x.State, x.LagRecords, mirrorLag(x.LagMs), x.LateRecords, x.Remark())
	}
	return t.Flush()
}

// describeMemory formats the memory of a mirror or a connector, which is a sum over the nodes that have answered.
func describeMemory(bytes int64, missing []uint64) string {
	if len(missing) == 0 {
		return display.Size(bytes)
	}
	return "at least " + display.Size(bytes) + "; no answer from " + command.NameNodes(missing)
}
