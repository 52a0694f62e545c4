package cli

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/lib/display"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (a *App) mirrorCommand() *cobra.Command {
	return noun("mirror", "Copy another cluster with the same offsets, and switch over to the copy",
		a.mirrorCreate(), a.mirrorStatus(), a.mirrorPause(), a.mirrorResume(), a.mirrorPromote(), a.mirrorFailover(),
		a.mirrorStartJobs(), a.mirrorDiverged(), a.mirrorDelete())
}

func (a *App) mirrorStatus() *cobra.Command {
	var c adminClient
	cmd := &cobra.Command{
		Use: "status [NAME]", Short: "List the mirrors, or show one with its topics", Args: arguments(0, 1), Aliases: []string{"list"},
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 {
				m, err := c.mirror(cmd.Context(), args[0])
				if err != nil {
					return err
				}
				return a.show(m, func(w io.Writer, _ bool) error { return showMirror(w, m) })
			}
			var all []*apitypes.Mirror
			if err := c.ask(cmd.Context(), "GET", "/v1/mirrors", nil, &all); err != nil {
				return err
			}
			return a.show(all, func(w io.Writer, _ bool) error {
				t := newTable(w, "NAME", "STATE", "FROM", "TOPICS", "LAG", "BEHIND", "PROBLEM")
				for _, m := range all {
					t.row(m.Name, m.State, strings.Join(m.From, ","), len(m.Topics), m.LagRecords, mirrorLag(m.LagMs), m.Problem())
				}
				return t.flush()
			})
		},
	}
	return a.formatFlag(a.adminFlags(cmd, &c))
}

func (c *adminClient) mirror(ctx context.Context, name string) (*apitypes.Mirror, error) {
	m := new(apitypes.Mirror)
	return m, c.ask(ctx, "GET", c.path("mirrors", name, ""), nil, m)
}

func mirrorLag(ms int64) time.Duration {
	if lag := time.Duration(ms) * time.Millisecond; lag < time.Second {
		return lag
	}
	return time.Duration(ms/1000) * time.Second
}

func showMirror(w io.Writer, m *apitypes.Mirror) error {
	t := newTable(w, "mirror", m.Name)
	t.row("state", m.State)
	t.row("from", strings.TrimSpace(strings.Join(m.From, ",")+" "+listed(yes("tls", m.TLS), yes("user="+m.User, m.User != ""))))
	t.row("copies", listed("topics="+m.Settings.Topics, yes("groups="+m.Settings.Groups, m.Settings.Groups != ""),
		yes("acl-users="+m.Settings.ACLUsers, m.Settings.ACLs), yes("schemas="+m.Registry, m.Registry != "")))
	if m.OffsetsAt != nil && m.Settings.Groups != "" {
		t.row("offsets", fmt.Sprintf("%s, as of %s", plural(m.Groups, "group"), m.OffsetsAt.Format(time.RFC3339)))
	}
	if m.Items != nil {
		t.row("strings, items", m.Items.String())
	}
	if len(m.Moved) > 0 {
		t.row("moved groups", strings.Join(m.Moved, ","))
	}
	showHeldBack(t, m.HeldBack)
	t.row("memory", display.Size(m.MemoryBytes))
	for _, problem := range m.Problems {
		t.row("problem", problem)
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

func showHeldBack(t *table, users []string) {
	named := slices.DeleteFunc(slices.Clone(users), func(user string) bool { return user == "*" })
	if len(named) > 0 {
		t.row("held back", "the grants to "+strings.Join(named, ",")+", because --acl-users does not name them")
	}
	if len(named) < len(users) {
		t.row("narrowed", "the grants to * are copied only for the existing users that --acl-users names")
	}
}

func flushWithSkipped(t *table, skipped []apitypes.SkippedTopic) error {
	for _, s := range skipped {
		t.row("skipped", s.Topic+": "+s.Reason)
	}
	return t.flush()
}

func showMirrorTopics(w io.Writer, topics []apitypes.MirrorTopic) error {
	t := newTable(w, "TOPIC", "PARTITIONS", "STATE", "LAG", "BEHIND", "LATE", "REMARK")
	for i := range topics {
		x := &topics[i]
		t.row(x.Name+yes(" in "+x.Vhost, x.Vhost != "/"), x.Partitions, x.State, x.LagRecords, mirrorLag(x.LagMs), x.LateRecords, x.Remark())
	}
	return t.flush()
}

// mirrorNotice describes a topic, queue or stream that has not opened.
const mirrorNotice = "a read-only mirror of another cluster; it opens with 'polylog mirror promote' or 'failover'"

// mirrorRemarks says whether a list has a read-only mirror. Only then does it get a column that marks them.
type mirrorRemarks bool

func (r mirrorRemarks) columns(names ...string) []string {
	if r {
		return append(names, "REMARK")
	}
	return names
}

func (r mirrorRemarks) cells(mirrored bool, cells ...any) []any {
	if r {
		return append(cells, yes("read-only mirror", mirrored))
	}
	return cells
}
