package topiccmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/cli/kafkaclient"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/lag"
	"github.com/polylog-mq/polylog/internal/protocol/kafka/wire"
)

func (a *app) groupCommand() *cobra.Command {
	return command.Noun("group", "Manage consumer groups, share groups and Redis groups",
		a.groupCreate(), a.groupList(), a.groupDescribe(), a.groupAlter(), a.groupSeek(), a.groupRedrive(), a.groupDelete(),
		a.groupPending(), a.groupAck(), a.groupClaim(), a.groupDeleteConsumer())
}

// groupLine is a group in a list.
type groupLine struct {
	Name        string `json:"name" yaml:"name"`
	State       string `json:"state" yaml:"state"`
	Protocol    string `json:"protocolType" yaml:"protocolType"`
	Coordinator int32  `json:"coordinator" yaml:"coordinator"`
	Type        string `json:"type" yaml:"type"`
	// Stream is set for a Redis group.
	Stream string `json:"stream,omitempty" yaml:"stream,omitempty"`
}

// groupDetail is the output of 'group describe'.
type groupDetail struct {
	groupLine  `yaml:",inline"`
	Assignor   string       `json:"assignor" yaml:"assignor"`
	Members    []memberLine `json:"members" yaml:"members"`
	Lag        int64        `json:"lag" yaml:"lag"`
	LagSeconds *float64     `json:"lagSeconds" yaml:"lagSeconds"`
	Missed     int64        `json:"missed" yaml:"missed"`
	Partitions []lagLine    `json:"partitions" yaml:"partitions"`
	// LagCompacted is as in apitypes.Group.
	LagCompacted bool `json:"lagCompacted,omitempty" yaml:"lagCompacted,omitempty"`
	// DeletedBacklog is as in lag.Progress.
	DeletedBacklog int64 `json:"deletedBacklog,omitempty" yaml:"deletedBacklog,omitempty"`
	// Epoch is the generation of a classic group.
	Epoch     int32          `json:"epoch" yaml:"epoch"`
	Rebalance *rebalanceLine `json:"lastRebalance,omitempty" yaml:"lastRebalance,omitempty"`
	// Settings holds only the settings that do not have their default value.
	Settings map[string]string `json:"settings,omitempty" yaml:"settings,omitempty"`
	// SettingsHidden is set if the user may describe the group, but not its settings.
	SettingsHidden bool `json:"settingsHidden,omitempty" yaml:"settingsHidden,omitempty"`
	// Pending counts a Redis group's pending entries.
	Pending int64 `json:"pending,omitempty" yaml:"pending,omitempty"`
	// PendingSeconds is how long the oldest of them has waited.
	PendingSeconds float64 `json:"pendingSeconds,omitempty" yaml:"pendingSeconds,omitempty"`
	// Account is set for a share group, if the HTTP API has answered.
	Account *apitypes.Account `json:"account,omitempty" yaml:"account,omitempty"`
}

// rebalanceLine says when and why the last rebalance began.
type rebalanceLine struct {
	At     time.Time `json:"at" yaml:"at"`
	Reason string    `json:"reason" yaml:"reason"`
	Cause  string    `json:"cause" yaml:"cause"`
}

type memberLine struct {
	ID       string `json:"id" yaml:"id"`
	Instance string `json:"instance,omitempty" yaml:"instance,omitempty"`
	Client   string `json:"client" yaml:"client"`
	Host     string `json:"host" yaml:"host"`
	// Pending and LastSeen are set in a Redis group.
	Pending  int       `json:"pending,omitempty" yaml:"pending,omitempty"`
	LastSeen time.Time `json:"lastSeen,omitzero" yaml:"lastSeen,omitempty"`
}

// lagLine is one partition that the group reads. LagSeconds is how long ago the first uncommitted
// record was appended, or nil if unknown. Without a committed offset, Committed is -1, and both are
// measured from the log start offset. Missed counts the records that were deleted before their commit.
type lagLine struct {
	Topic      string   `json:"topic" yaml:"topic"`
	Partition  int32    `json:"partition" yaml:"partition"`
	Committed  int64    `json:"committed" yaml:"committed"`
	End        int64    `json:"end" yaml:"end"`
	Lag        int64    `json:"lag" yaml:"lag"`
	LagSeconds *float64 `json:"lagSeconds" yaml:"lagSeconds"`
	Missed     int64    `json:"missed" yaml:"missed"`
	Member     string   `json:"member,omitempty" yaml:"member,omitempty"`
	Client     string   `json:"client,omitempty" yaml:"client,omitempty"`
	Host       string   `json:"host,omitempty" yaml:"host,omitempty"`

	deletedBacklog int64
}

func (a *app) groupDescribe() *cobra.Command {
	var r redisGroups
	cmd := &cobra.Command{
		Use: "describe NAME", Short: "Show a group's members, offsets and lag", Args: command.Args(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			d, err := a.describeAnyGroup(cmd, &r, args[0])
			if err != nil {
				return err
			}
			if d.Type == "share" {
				d.Account = a.askCounters(cmd, r.api.Base, "groups", d.Name).Account
			}
			return a.Show(d, command.WithAccount(d.write, d.Account))
		},
	}
	cmd.ValidArgsFunction = a.CompleteGroups
	return a.FormatFlag(a.redisFlags(a.KafkaFlags(cmd), &r))
}

// describeAnyGroup describes the Redis group of --stream, or else a Kafka group, or else the only
// Redis group of that name.
func (a *app) describeAnyGroup(cmd *cobra.Command, r *redisGroups, name string) (d *groupDetail, err error) {
	if r.stream != "" {
		return r.describe(cmd.Context(), name)
	}
	err = a.WithKafka(cmd.Context(), func(c *kafkaclient.Client) (err error) {
		d, err = describeGroup(cmd.Context(), c, name)
		if errors.Is(err, kafkaclient.GroupIDNotFound.Err()) && r.sameServer(cmd, a.Brokers) {
			d, err = r.find(cmd.Context(), name, err)
		}
		return command.ErrorAbout("group", name, err)
	})
	return d, err
}

func describeGroup(ctx context.Context, c *kafkaclient.Client, name string) (*groupDetail, error) {
	g, err := c.DescribeGroup(ctx, name)
	if err != nil {
		return nil, err
	}
	commits, err := c.OffsetsOf(&g).Commits(ctx, name)
	if err != nil {
		return nil, err
	}
	if g.State == "Dead" && len(commits) == 0 {
		return nil, kafkaclient.GroupIDNotFound.Err()
	}
	d := &groupDetail{
		groupLine: groupLine{Name: g.Name, State: g.State, Protocol: g.ProtocolType, Coordinator: g.Coordinator, Type: g.Type},
		Assignor:  g.Protocol, Members: []memberLine{}, Partitions: []lagLine{}, Epoch: g.Epoch, Settings: map[string]string{},
	}
	if g.Cause != "" {
		d.Rebalance = &rebalanceLine{time.UnixMilli(g.At).UTC(), g.Reason, g.Cause}
	}
	settings, err := c.GroupSettings(ctx, name) // a failure is no error: older Kafka versions have no group settings
	d.SettingsHidden = errors.Is(err, kafkaclient.GroupDenied.Err())
	for _, s := range settings {
		if !s.Default {
			d.Settings[s.Name] = s.Value
		}
	}
	for _, m := range g.Members {
		d.Members = append(d.Members, memberLine{ID: m.ID, Instance: m.Instance, Client: m.Client, Host: m.Host})
	}
	reads := merge(commits, g.Members, g.Tracked...)
	for _, r := range reads {
		r.facts.Committed = slices.ContainsFunc(slices.Collect(maps.Values(r.committed)), func(offset int64) bool { return offset >= 0 })
		r.facts.SetGroup(g.ProtocolType, g.State)
	}
	for _, m := range g.Missed {
		if i := slices.IndexFunc(reads, func(r *read) bool { return r.topic == m.Topic }); i >= 0 {
			reads[i].missed[m.Partition] = lag.Partition{
				Tracked:        true,
				Counted:        m.Count,
				CountedTo:      m.CountedTo,
				Backlog:        m.Backlog,
				DeletedBacklog: m.DeletedBacklog,
			}
		}
	}
	return d, d.measure(ctx, c, reads)
}

// A read holds a group's committed offsets and assigned members for one topic, by partition.
type read struct {
	topic     string
	committed map[int32]int64
	lag       map[int32]*int64 // reported by the server, for share groups
	owner     map[int32]*kafkaclient.Member
	missed    map[int32]lag.Partition // only the stored counts
	facts     lag.Topic
}

// merge combines committed offsets, assignments and tracked topics by topic.
func merge(commits []kafkaclient.Commit, members []kafkaclient.Member, tracked ...wire.TrackedTopic) []*read {
	var reads []*read
	of := func(topic string) *read {
		for _, r := range reads {
			if r.topic == topic {
				return r
			}
		}
		r := &read{topic, map[int32]int64{}, map[int32]*int64{}, map[int32]*kafkaclient.Member{}, map[int32]lag.Partition{}, lag.Topic{}}
		reads = append(reads, r)
		return r
	}
	for _, c := range commits {
		r := of(c.Topic)
		r.committed[c.Partition], r.lag[c.Partition] = c.Offset, c.Lag
	}
	for _, t := range tracked {
		of(t.Topic).facts = lag.Topic{Tracked: true, Left: t.Left, Partitions: t.Partitions}
	}
	for i := range members {
		for topic, numbers := range members[i].Assigned {
			for _, n := range numbers {
				of(topic).owner[n] = &members[i]
			}
		}
	}
	slices.SortFunc(reads, func(a, b *read) int { return cmp.Compare(a.topic, b.topic) })
	return reads
}

// measure asks for the ends of the partitions and computes the lag.
func (d *groupDetail) measure(ctx context.Context, c *kafkaclient.Client, reads []*read) error {
	for _, r := range reads {
		topic, err := c.Topic(ctx, r.topic, false)
		if errors.Is(err, kafkaclient.UnknownTopic.Err()) {
			continue // the topic was deleted, so its offsets are meaningless
		}
		if err != nil {
			return command.ErrorAbout("topic", r.topic, err)
		}
		start, err := c.Offsets(ctx, topic, kafkaclient.AtStart)
		if err != nil {
			return err
		}
		end, err := c.Offsets(ctx, topic, kafkaclient.AtEnd)
		if err != nil {
			return err
		}
		lines, err := r.lines(ctx, c, topic, start, end)
		if err != nil {
			return command.ErrorAbout("topic", r.topic, err)
		}
		if err := age(ctx, c, topic, lines, start); err != nil {
			return command.ErrorAbout("topic", r.topic, err)
		}
		d.Partitions = append(d.Partitions, lines...)
	}
	none := 0.0
	d.LagSeconds = &none
	for _, l := range d.Partitions {
		d.Lag, d.Missed, d.DeletedBacklog = d.Lag+l.Lag, d.Missed+l.Missed, d.DeletedBacklog+l.deletedBacklog
		if l.LagSeconds != nil && *l.LagSeconds > *d.LagSeconds {
			d.LagSeconds = l.LagSeconds
		}
	}
	return nil
}

// age sets LagSeconds for each partition of a topic.
func age(ctx context.Context, c *kafkaclient.Client, topic kafkaclient.Topic, lines []lagLine, start map[int32]int64) error {
	behind := map[int32]int64{}
	for _, l := range lines {
		if l.Lag > 0 {
			behind[l.Partition] = max(l.Committed, start[l.Partition])
		}
	}
	stamps, err := c.AppendTimes(ctx, topic, behind)
	if err != nil {
		return err
	}
	now := time.Now()
	for i := range lines {
		l := &lines[i]
		seconds := 0.0
		if l.Lag > 0 {
			ts, ok := stamps[l.Partition]
			if !ok || ts < 0 {
				continue
			}
			seconds = max(0, now.Sub(time.UnixMilli(ts)).Seconds())
		}
		l.LagSeconds = &seconds
	}
	return nil
}

// lines computes the lag of the partitions that the group reads.
func (r *read) lines(
	ctx context.Context, c *kafkaclient.Client, topic kafkaclient.Topic, start, end map[int32]int64,
) (lines []lagLine, _ error) {
	var all []lag.Partition
	var belowStart []int32
	for _, p := range topic.Partitions {
		n := p.Number
		facts := r.missed[n]
		facts.Number = n
		facts.Topic = r.facts
		facts.Committed = lag.NoCommit
		facts.Assigned = r.owner[n] != nil
		facts.Start = start[n]
		facts.End = end[n]
		if committed, ok := r.committed[n]; ok {
			facts.Committed = committed
		}
		if !facts.Read() {
			continue
		}
		all = append(all, facts)
		if facts.Progress().BelowStart {
			belowStart = append(belowStart, n)
		}
	}
	removedEnds, err := c.RemovedEnds(ctx, topic.Name, belowStart)
	for _, facts := range all {
		if removedEnd, ok := removedEnds[facts.Number]; ok {
			facts.Gaps = max(facts.Start-removedEnd, 0)
		}
		lines = append(lines, r.line(facts))
	}
	return lines, err
}

func (r *read) line(facts lag.Partition) lagLine {
	partition, at := facts.Number, facts.Progress()
	l := lagLine{
		Topic:          r.topic,
		Partition:      partition,
		Committed:      facts.Committed,
		End:            facts.End,
		Lag:            at.Lag,
		Missed:         at.Missed,
		deletedBacklog: at.DeletedBacklog,
	}
	if told := r.lag[partition]; told != nil {
		l.Lag, l.Missed = *told, 0
	}
	if m := r.owner[partition]; m != nil {
		l.Member, l.Client, l.Host = m.ID, m.Client, m.Host
	}
	return l
}

func (d *groupDetail) write(w io.Writer, wide bool) error {
	fmt.Fprintf(w, "name         %s\nstate        %s\nmembers      %d\nlag          %d offsets, %s\n",
		d.Name, d.State, len(d.Members), d.Lag, command.Age(d.LagSeconds))
	if d.LagCompacted {
		fmt.Fprintln(w, "             including any that compaction has removed; XINFO GROUPS counts the remaining entries")
	}
	if d.Missed > 0 && d.Stream == "" {
		fmt.Fprintf(w, "missed       %d offsets, deleted before commit\n", d.Missed)
	} else if d.Missed > 0 {
		fmt.Fprintf(w, "missed       %d offsets, deleted before acknowledgement\n", d.Missed)
	}
	if d.DeletedBacklog > 0 {
		fmt.Fprintf(w, "backlog      %d offsets deleted before the first commit: missed, unless the group starts at the end\n", d.DeletedBacklog)
	}
	fmt.Fprintf(w, "type         %s\n", d.Type)
	if d.Stream != "" {
		fmt.Fprintf(w, "stream       %s\npending      %d\n", d.Stream, d.Pending)
	}
	if d.PendingSeconds > 0 {
		fmt.Fprintf(w, "pending for  %s\n", command.Age(&d.PendingSeconds))
	}
	if r := d.Rebalance; r != nil {
		fmt.Fprintf(w, "rebalanced   %s ago: %s\n",
			command.Age(new(max(0, time.Since(r.At).Seconds()))), strings.Trim(strconv.Quote(r.Cause), `"`))
	}
	if d.SettingsHidden {
		fmt.Fprintln(w, "settings     hidden: you lack the right describe-configs on this group")
	}
	for _, name := range slices.Sorted(maps.Keys(d.Settings)) {
		fmt.Fprintf(w, "setting      %s=%s\n", name, d.Settings[name])
	}
	if wide && d.Stream == "" {
		fmt.Fprintf(w, "assignor     %s\ncoordinator  %d\nepoch        %d\n", d.Assignor, d.Coordinator, d.Epoch)
	}
	fmt.Fprintln(w)
	columns := []string{"TOPIC", "PARTITION", "COMMITTED", "END", "LAG", "BEHIND", "CLIENT"}
	if wide {
		columns = append(columns, "HOST", "MEMBER")
	}
	t := command.NewTable(w, columns...)
	for _, p := range d.Partitions {
		committed := any(p.Committed)
		if p.Committed < 0 {
			committed = "no commit"
		}
		cells := []any{p.Topic, p.Partition, committed, p.End, p.Lag, command.Age(p.LagSeconds), p.Client}
		if wide {
			cells = append(cells, p.Host, p.Member)
		}
		t.Row(cells...)
	}
	if err := t.Flush(); err != nil || d.Stream == "" {
		return err
	}
	return d.writeConsumers(w)
}
