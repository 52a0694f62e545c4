package cli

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

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// redisGroups reaches Redis groups through the HTTP API, because Kafka's protocol does not know
// them.
type redisGroups struct {
	api    adminClient
	stream string
}

const streamFlagHelp = "the stream of a Redis group"

// redisFlags adds the flags for Redis groups to a command that has the Kafka client's flags.
func (a *App) redisFlags(cmd *cobra.Command, r *redisGroups) *cobra.Command {
	cmd.Flags().StringVar(&r.api.base, "http", a.env(httpEnv, defaultHTTP), "HTTP address of the server, for Redis groups; also "+httpEnv)
	cmd.Flags().StringVar(&r.stream, "stream", "", streamFlagHelp)
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if r.api.tenant != "/" && r.stream == "" && cmd.Name() != "list" {
			return usageError{errors.New("--vhost needs --stream: Kafka's groups are in /"), cmd.CommandPath()}
		}
		r.api.user, r.api.secured = cmp.Or(a.user, a.env(userEnv, "")), a.secured
		r.api.limit, r.api.timeout, r.api.progress = a.timeout, cmd.Flags().Lookup("timeout"), a.newProgress()
		return run(cmd, args)
	}
	return vhostFlag(cmd, &r.api)
}

// sameServer reports whether the HTTP address can be assumed to belong to the server that
// --brokers names, which might be another kind of Kafka server.
func (r *redisGroups) sameServer(cmd *cobra.Command, brokers []string) bool {
	if f := cmd.Flags(); f.Changed("http") || f.Changed("brokers") {
		return f.Changed("http")
	}
	return r.api.base != defaultHTTP || slices.Equal(brokers, []string{defaultBrokers})
}

// path returns the API path of a group, or of an action on it.
func (r *redisGroups) path(name, verb string) string {
	if r.stream == "" {
		return r.api.path("groups", name, verb)
	}
	return with(r.api.path("groups", name, verb), "stream", r.stream)
}

// list returns the Redis groups of the vhost, or those of --stream.
func (r *redisGroups) list(ctx context.Context) (all []apitypes.Group, err error) {
	err = r.api.ask(ctx, "GET", r.api.path("groups", "", ""), nil, &all)
	return slices.DeleteFunc(all, func(g apitypes.Group) bool { return g.Stream == "" || r.stream != "" && g.Stream != r.stream }), err
}

// find returns the Redis group with the given name, which must be unique across streams. If
// there is no such group, it returns the error notFound.
func (r *redisGroups) find(ctx context.Context, name string, notFound error) (*groupDetail, error) {
	all, err := r.list(ctx)
	if isUnavailable(err) { // otherwise a user who may not use the API gets the Kafka error
		return nil, fmt.Errorf("it is no Kafka group, and the Redis groups are unknown: %w", err)
	}
	all = slices.DeleteFunc(all, func(g apitypes.Group) bool { return g.Name != name })
	switch len(all) {
	case 0:
		return nil, notFound
	case 1:
		return redisDetail(&all[0]), nil
	}
	return nil, hinted{fmt.Errorf("%d streams have a group of this name", len(all)), "choose one with --stream; 'polylog group list' shows them", exitUsage}
}

func (r *redisGroups) describe(ctx context.Context, name string) (*groupDetail, error) {
	var g apitypes.Group
	if err := r.api.ask(ctx, "GET", r.path(name, ""), nil, &g); err != nil {
		return nil, err
	}
	return redisDetail(&g), nil
}

func redisDetail(g *apitypes.Group) *groupDetail {
	d := &groupDetail{
		groupLine: groupLine{Name: g.Name, State: g.State, Type: g.Kind, Stream: g.Stream},
		Lag:       g.Lag, LagSeconds: &g.LagSeconds, Missed: g.Missed, Pending: g.Pending, PendingSeconds: g.PendingSeconds, Members: []memberLine{},
		LagCompacted: g.LagCompacted,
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
	t := newTable(w, "CONSUMER", "PENDING", "IDLE")
	for _, m := range d.Members {
		t.row(m.ID, m.Pending, idleSince(m.LastSeen))
	}
	return t.flush()
}

// idleSince formats the time that has passed since t, which may be zero.
func idleSince(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return ago(new(max(time.Since(t).Seconds(), 0)))
}

// redisPosition parses --to for a Redis group, which also takes an entry id.
func redisPosition(to string) (apitypes.Position, error) {
	at, err := parsePlace(to, time.Now())
	switch {
	case err != nil && !strings.HasPrefix(to, "@") && strings.Index(to, "-") > 0:
		return apitypes.Position{To: "id", ID: to}, nil
	case err != nil:
		return apitypes.Position{}, fmt.Errorf("--to %q must be one of start, end, N, +N, -N, @TIME or an entry id", to)
	}
	return map[byte]apitypes.Position{
		's': {To: "start"}, 'e': {To: "end"}, '=': {To: "offset", Offset: at.n}, '+': {To: "start", Shift: at.n},
		'-': {To: "end", Shift: -at.n}, '@': {To: "time", Time: time.UnixMilli(at.n)},
	}[at.kind], nil
}

func (a *App) seekRedisGroup(cmd *cobra.Command, r *redisGroups, name string, o *seekOptions) (err error) {
	seek := apitypes.Seek{Position: apitypes.Position{Shift: o.shift}, Partitions: o.partitions, DryRun: o.dryRun}
	if len(o.topics) > 0 {
		err = errors.New("--topic and --stream exclude each other")
	} else if o.to != "" {
		seek.Position, err = redisPosition(o.to)
	}
	if err != nil {
		return usageError{err, cmd.CommandPath()}
	}
	var lines []seekLine
	if err := r.api.ask(cmd.Context(), "POST", r.path(name, "seek"), seek, &lines); err != nil {
		return err
	}
	return a.show(lines, func(w io.Writer, _ bool) error { return writeSeek(w, lines) })
}

func (a *App) deleteRedisGroups(ctx context.Context, r *redisGroups, names []string) error {
	return several(names, func(name string) error {
		return r.api.ask(ctx, "GET", r.path(name, ""), nil, nil)
	}, func(name string) error {
		return a.reportOn(r.api.ask(ctx, "DELETE", r.path(name, ""), nil, nil), "group %s deleted\n", name)
	})
}

// reportOn prints a success message if err is nil, and otherwise returns err.
func (a *App) reportOn(err error, format string, args ...any) error {
	if err == nil {
		_, err = fmt.Fprintf(a.Out, format, args...)
	}
	return err
}

// redisOnlyFlags adds the flags of a command that works only on Redis groups.
func (a *App) redisOnlyFlags(cmd *cobra.Command, r *redisGroups) *cobra.Command {
	cmd.Flags().StringVar(&r.stream, "stream", "", streamFlagHelp)
	_ = cmd.MarkFlagRequired("stream") // fails only for an unknown flag
	return vhostFlag(a.adminFlags(cmd, &r.api), &r.api)
}

func (a *App) groupPending() *cobra.Command {
	var r redisGroups
	var page entryPage
	cmd := &cobra.Command{
		Use: "pending NAME --stream STREAM", Short: "List the entries that a Redis group has not acknowledged", Args: arguments(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var all []apitypes.PendingEntry
			if err := r.api.ask(cmd.Context(), "GET", page.addTo(r.path(args[0], "pending")), nil, &all); err != nil {
				return err
			}
			return a.show(all, func(w io.Writer, _ bool) error {
				t := newTable(w, "ID", "CONSUMER", "IDLE", "DELIVERIES")
				for _, e := range all {
					t.row(e.ID, e.Consumer, idleSince(e.Delivered), e.Deliveries)
				}
				return t.flush()
			})
		},
	}
	return a.formatFlag(a.redisOnlyFlags(page.flags(cmd), &r))
}

func (a *App) groupAck() *cobra.Command {
	var r redisGroups
	return a.redisOnlyFlags(&cobra.Command{
		Use: "ack NAME ID... --stream STREAM", Short: "Acknowledge pending entries of a Redis group", Args: arguments(2, -1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var n apitypes.Count
			err := r.api.ask(cmd.Context(), "POST", r.path(args[0], "ack"), apitypes.EntryIDs{IDs: args[1:]}, &n)
			return a.reportOn(err, "%s acknowledged\n", plural(int(n.Messages), "record"))
		},
	}, &r)
}

func (a *App) groupClaim() *cobra.Command {
	var r redisGroups
	return a.redisOnlyFlags(&cobra.Command{
		Use: "claim NAME CONSUMER ID... --stream STREAM", Short: "Give pending entries of a Redis group to a consumer", Args: arguments(3, -1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var n apitypes.Count
			claim := apitypes.Claim{Consumer: args[1], EntryIDs: apitypes.EntryIDs{IDs: args[2:]}}
			err := r.api.ask(cmd.Context(), "POST", r.path(args[0], "claim"), claim, &n)
			return a.reportOn(err, "consumer %s gets %s\n", args[1], plural(int(n.Messages), "record"))
		},
	}, &r)
}

func (a *App) groupDeleteConsumer() *cobra.Command {
	var r redisGroups
	return a.redisOnlyFlags(&cobra.Command{
		Use: "delete-consumer NAME CONSUMER --stream STREAM", Short: "Delete a Redis consumer that has no pending entries", Args: arguments(2, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			err := r.api.ask(cmd.Context(), "DELETE", with(r.path(args[0], "consumers"), "consumer", args[1]), nil, nil)
			return a.reportOn(err, "consumer %s deleted\n", args[1])
		},
	}, &r)
}
