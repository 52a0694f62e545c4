package topiccmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// redisGroups reaches Redis groups through the HTTP API, because Kafka's protocol does not know
// them.
type redisGroups struct {
	api    command.APIClient
	stream string
}

const streamFlagHelp = "the stream of a Redis group"

// redisFlags adds the flags for Redis groups to a command that has the Kafka client's flags.
func (a *app) redisFlags(cmd *cobra.Command, r *redisGroups) *cobra.Command {
	cmd.Flags().StringVar(&r.api.Base, "http", a.Getenv(command.HTTPEnv, command.DefaultHTTP),
		"HTTP address of the server, for Redis groups; also "+command.HTTPEnv)
	cmd.Flags().StringVar(&r.stream, "stream", "", streamFlagHelp)
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if r.api.Tenant != "/" && r.stream == "" && cmd.Name() != "list" {
			return command.Usage(errors.New("--vhost needs --stream: Kafka's groups are in /"), cmd.CommandPath())
		}
		r.api.User, r.api.TLS = cmp.Or(a.User, a.Getenv(command.UserEnv, "")), a.TLS
		r.api.Limit, r.api.TimeoutFlag, r.api.Progress = a.Timeout, cmd.Flags().Lookup("timeout"), a.NewStatusLine()
		return run(cmd, args)
	}
	return command.VhostFlag(cmd, &r.api)
}

// sameServer reports whether the HTTP address can be assumed to belong to the server that
// --brokers names, which might be another kind of Kafka server.
func (r *redisGroups) sameServer(cmd *cobra.Command, brokers []string) bool {
	if f := cmd.Flags(); f.Changed("http") || f.Changed("brokers") {
		return f.Changed("http")
	}
	return r.api.Base != command.DefaultHTTP || slices.Equal(brokers, []string{command.DefaultBrokers})
}

// path returns the API path of a group, or of an action on it.
func (r *redisGroups) path(name, verb string) string {
	if r.stream == "" {
		return r.api.Path("groups", name, verb)
	}
	return command.WithQuery(r.api.Path("groups", name, verb), "stream", r.stream)
}

// list returns the Redis groups of the vhost, or those of --stream.
func (r *redisGroups) list(ctx context.Context) (all []apitypes.Group, err error) {
	err = r.api.Ask(ctx, "GET", r.api.Path("groups", "", ""), nil, &all)
	return slices.DeleteFunc(all, func(g apitypes.Group) bool { return g.Stream == "" || r.stream != "" && g.Stream != r.stream }), err
}

// find returns the Redis group with the given name, which must be unique across streams. If
// there is no such group, it returns the error notFound.
func (r *redisGroups) find(ctx context.Context, name string, notFound error) (*groupDetail, error) {
	all, err := r.list(ctx)
	if command.IsUnavailable(err) { // otherwise a user who may not use the API gets the Kafka error
		return nil, fmt.Errorf("it is no Kafka group, and the Redis groups are unknown: %w", err)
	}
	all = slices.DeleteFunc(all, func(g apitypes.Group) bool { return g.Name != name })
	switch len(all) {
	case 0:
		return nil, notFound
	case 1:
		return redisDetail(&all[0]), nil
	}
	return nil, command.Hinted(fmt.Errorf("%d streams have a group of this name", len(all)),
		"choose one with --stream; 'polylog group list' shows them", command.ExitUsage)
}

func (r *redisGroups) describe(ctx context.Context, name string) (*groupDetail, error) {
	var g apitypes.Group
	if err := r.api.Ask(ctx, "GET", r.path(name, ""), nil, &g); err != nil {
		return nil, err
	}
	return redisDetail(&g), nil
}

func redisDetail(g *apitypes.Group) *groupDetail {
	d := &groupDetail{
		groupLine:      groupLine{Name: g.Name, State: g.State, Type: g.Kind, Stream: g.Stream},
		Lag:            g.Lag,
		LagSeconds:     &g.LagSeconds,
		Missed:         g.Missed,
		Pending:        g.Pending,
		PendingSeconds: g.PendingSeconds,
		Members:        []memberLine{},
		LagCompacted:   g.LagCompacted,
	}
	for _, m := range g.Members {
		d.Members = append(d.Members, memberLine{ID: m.ID, Client: m.Client, Pending: m.Pending, LastSeen: m.LastSeen})
	}
	for _, p := range g.Partitions {
		d.Partitions = append(d.Partitions, lagLine{
			Topic: p.Topic, Partition: p.Partition, Committed: p.Committed, End: p.End, Lag: p.Lag, LagSeconds: &p.LagSeconds, Missed: p.Missed,
		})
	}
	return d
}

// writeConsumers prints the consumers of a Redis group.
func (d *groupDetail) writeConsumers(w io.Writer) error {
	fmt.Fprintln(w)
	t := command.NewTable(w, "CONSUMER", "PENDING", "IDLE")
	for _, m := range d.Members {
		t.Row(m.ID, m.Pending, idleSince(m.LastSeen))
	}
	return t.Flush()
}

// idleSince formats the time that has passed since t, which may be zero.
func idleSince(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return command.Age(new(max(time.Since(t).Seconds(), 0)))
}

// redisPosition parses --to for a Redis group, which also takes an entry id.
func redisPosition(to string) (apitypes.Position, error) {
	at, err := command.ParsePlace(to, time.Now())
	switch {
	case err != nil && !strings.HasPrefix(to, "@") && strings.Index(to, "-") > 0:
		return apitypes.Position{To: "id", ID: to}, nil
	case err != nil:
		return apitypes.Position{}, fmt.Errorf("--to %q must be one of start, end, N, +N, -N, @TIME or an entry id", to)
	}
	return map[byte]apitypes.Position{
		's': {To: "start"}, 'e': {To: "end"}, '=': {To: "offset", Offset: at.N}, '+': {To: "start", Shift: at.N},
		'-': {To: "end", Shift: -at.N}, '@': {To: "time", Time: time.UnixMilli(at.N)},
	}[at.Kind], nil
}

func (a *app) seekRedisGroup(cmd *cobra.Command, r *redisGroups, name string, o *seekOptions) (err error) {
	seek := apitypes.Seek{Position: apitypes.Position{Shift: o.shift}, Partitions: o.partitions, DryRun: o.dryRun}
	if len(o.topics) > 0 {
		err = errors.New("--topic and --stream exclude each other")
	} else if o.to != "" {
		seek.Position, err = redisPosition(o.to)
	}
	if err != nil {
		return command.Usage(err, cmd.CommandPath())
	}
	var lines []seekLine
	if err := r.api.Ask(cmd.Context(), "POST", r.path(name, "seek"), seek, &lines); err != nil {
		return err
	}
	return a.Show(lines, func(w io.Writer, _ bool) error { return writeSeek(w, lines) })
}

func (a *app) deleteRedisGroups(ctx context.Context, r *redisGroups, names []string) error {
	return command.CheckThenApply(names, func(name string) error {
		return r.api.Ask(ctx, "GET", r.path(name, ""), nil, nil)
	}, func(name string) error {
		return a.ReportOn(r.api.Ask(ctx, "DELETE", r.path(name, ""), nil, nil), "group %s deleted\n", name)
	})
}

// redisOnlyFlags adds the flags of a command that works only on Redis groups.
func (a *app) redisOnlyFlags(cmd *cobra.Command, r *redisGroups) *cobra.Command {
	cmd.Flags().StringVar(&r.stream, "stream", "", streamFlagHelp)
	_ = cmd.MarkFlagRequired("stream") // fails only for an unknown flag
	return command.VhostFlag(a.APIFlags(cmd, &r.api), &r.api)
}

func (a *app) groupPending() *cobra.Command {
	var r redisGroups
	var page entryPage
	cmd := &cobra.Command{
		Use: "pending NAME --stream STREAM", Short: "List the entries that a Redis group has not acknowledged", Args: command.Args(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var all []apitypes.PendingEntry
			if err := r.api.Ask(cmd.Context(), "GET", page.addTo(r.path(args[0], "pending")), nil, &all); err != nil {
				return err
			}
			return a.Show(all, func(w io.Writer, _ bool) error {
				t := command.NewTable(w, "ID", "CONSUMER", "IDLE", "DELIVERIES")
				for _, e := range all {
					t.Row(e.ID, e.Consumer, idleSince(e.Delivered), e.Deliveries)
				}
				return t.Flush()
			})
		},
	}
	return a.FormatFlag(a.redisOnlyFlags(page.flags(cmd), &r))
}

func (a *app) groupAck() *cobra.Command {
	var r redisGroups
	return a.redisOnlyFlags(&cobra.Command{
		Use: "ack NAME ID... --stream STREAM", Short: "Acknowledge pending entries of a Redis group", Args: command.Args(2, -1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var n apitypes.Count
			err := r.api.Ask(cmd.Context(), "POST", r.path(args[0], "ack"), apitypes.EntryIDs{IDs: args[1:]}, &n)
			return a.ReportOn(err, "%s acknowledged\n", command.Plural(int(n.Messages), "record"))
		},
	}, &r)
}

func (a *app) groupClaim() *cobra.Command {
	var r redisGroups
	return a.redisOnlyFlags(&cobra.Command{
		Use: "claim NAME CONSUMER ID... --stream STREAM", Short: "Give pending entries of a Redis group to a consumer", Args: command.Args(3, -1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var n apitypes.Count
			claim := apitypes.Claim{Consumer: args[1], EntryIDs: apitypes.EntryIDs{IDs: args[2:]}}
			err := r.api.Ask(cmd.Context(), "POST", r.path(args[0], "claim"), claim, &n)
			return a.ReportOn(err, "consumer %s gets %s\n", args[1], command.Plural(int(n.Messages), "record"))
		},
	}, &r)
}

func (a *app) groupDeleteConsumer() *cobra.Command {
	var r redisGroups
	return a.redisOnlyFlags(&cobra.Command{
		Use:   "delete-consumer NAME CONSUMER --stream STREAM",
		Short: "Delete a Redis consumer that has no pending entries",
		Args:  command.Args(2, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			err := r.api.Ask(cmd.Context(), "DELETE", command.WithQuery(r.path(args[0], "consumers"), "consumer", args[1]), nil, nil)
			return a.ReportOn(err, "consumer %s deleted\n", args[1])
		},
	}, &r)
}
