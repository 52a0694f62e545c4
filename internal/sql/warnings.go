package sql

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/task"
)

// tombstoneWarnings returns a warning if an old row of a table can have come back, or else nil. Records are
// deleted within a partition, so a key can lose its tombstone and keep its older row in another partition.
// A query's table has each key in one partition.
func (c *caller) tombstoneWarnings(d *definitions, table, topic string) (warnings []string) {
	t := c.engine.broker.Metadata.TopicOf(c.tenant, topic)
	if t == nil || len(t.Partitions) == 1 || d.placingTable(t) != nil {
		return nil
	}
	trimmed := func(p *shard.Partition) bool {
		log, err := p.Log()
		return err == nil && log.LogStartOffset() > 0
	}
	if i := slices.IndexFunc(t.Partitions, trimmed); i >= 0 {
		warnings = append(warnings, fmt.Sprintf("The first records of %s in partition %d were deleted, and only queries that were running "+
			"then still know them. If one was the row or the tombstone of a key that had moved, other queries see the key's old row "+
			"from another partition: write the key again.", syntax.FormatName(table), i))
	}
	return warnings
}

// compactionWarnings returns a warning if compaction can bring a deleted row of a table back, because only
// readers have declared tables over its topic, or else nil.
func (c *caller) compactionWarnings(d *definitions, topic string) []string {
	t := c.engine.broker.Metadata.TopicOf(c.tenant, topic)
	if t == nil || len(t.Partitions) == 1 || !t.Settings.Compact ||
		slices.ContainsFunc(d.relations, func(r *storedRelation) bool { return r.Topic == topic }) {
		return nil
	}
	return []string{fmt.Sprintf("Compaction removes the tombstones of the topic %s, so a deleted key that had moved gets its old row from another "+
		"partition back. To keep them, have a user who may write to the topic declare a table over it.", syntax.QuoteString(topic))}
}

// captureWarnings returns a warning if a table is declared over a topic of change events, or else nil.
func (c *caller) captureWarnings(ctx context.Context, topic string) []string {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	opts := &c.engine.opts
	defer opts.Clock.AfterFunc(statusTimeout, cancel).Stop()
	t := c.engine.broker.Metadata.TopicOf(c.tenant, topic)
	if t == nil || opts.Captures == nil || !opts.Captures.HasChangeEvents(ctx, c.tenant, topic) {
		return nil
	}
	retention := "Its retention keeps each row's last event, but an"
	if s := t.Settings; s.Delete && (s.RetentionMs >= 0 || s.RetentionBytes >= 0) {
		retention = "Its retention removes the rows that have not changed for long, unless you set cleanup.policy=compact. An"
	}
	return []string{fmt.Sprintf("The topic %s has the change events of a PostgreSQL table, so a table over it can come to differ from that one. %s UPDATE "+
		"replaces the large values that it leaves unchanged by a placeholder, unless that table has REPLICA IDENTITY FULL. For a table that "+
		"stays equal to it, use CREATE TABLE ... FROM CONNECTOR.", syntax.QuoteString(topic), retention)}
}

// alterHint ends a warning with the command that changes a topic's settings.
func alterHint(t *shard.Topic, settings ...string) string {
	if t.Definition != nil {
		return "use a topic instead of a " + describeTopic(t).Kind + "."
	}
	return "run: polylog topic alter " + t.Name + " --config " + strings.Join(settings, " --config ")
}

// sourceWarnings returns the tombstoneWarnings of the tables that a plan reads.
func (c *caller) sourceWarnings(d *definitions, p *plan.Plan) (warnings []string) {
	for _, source := range p.Sources() {
		if source.Table {
			warnings = append(warnings, c.tombstoneWarnings(d, source.Relation, source.Topic)...)
		}
	}
	return warnings
}

// pastRowWarnings returns a warning for each compacted table whose past rows a new query looks up for a stream's
// existing records. Compaction leaves no trace of a key's earlier rows, so the join cannot count what it misses.
func (c *caller) pastRowWarnings(p *plan.Plan) (warnings []string) {
	readsExisting := func(s *plan.Source) bool {
		t := c.engine.broker.Metadata.TopicOf(c.tenant, s.Topic)
		return t != nil && s.Earliest && hasRecords(t)
	}
	for _, stage := range p.Stages {
		if !p.LooksUpPast(stage) ||
			!slices.ContainsFunc(p.SourcesOf(stage.Inputs[0]), func(s *plan.Source) bool { return !s.Table && readsExisting(s) }) {
			continue
		}
		for _, s := range p.SourcesOf(stage.Inputs[1]) {
			if t := c.engine.broker.Metadata.TopicOf(c.tenant, s.Topic); t != nil && t.Settings.Compact && readsExisting(s) {
				warnings = append(warnings, fmt.Sprintf("The topic of %s is compacted, so the rows that it had at the times of the stream's existing "+
					"records may be gone, and those records may find no row. To join them with the current rows, SET 'polylog.join.table.first'='true'; "+
					"to keep past rows from now on, raise the topic's min.compaction.lag.ms.", syntax.FormatName(s.Relation)))
			}
		}
	}
	slices.Sort(warnings)
	return slices.Compact(warnings)
}

// hasRecords reports whether any partition of a topic is not known to be empty.
func hasRecords(t *shard.Topic) bool {
	return slices.ContainsFunc(t.Partitions, func(p *shard.Partition) bool {
		log, err := p.Log()
		return err != nil || log.HighWatermark() > log.LogStartOffset()
	})
}

// sinkWarnings returns a warning if the settings of a persistent query's topic do not fit its results, or
// else nil. hasExpired reports whether the query has results from before a time, in ms since 1970.
func (c *caller) sinkWarnings(p *plan.Plan, hasExpired func(oldestKept int64) bool) []string {
	t := c.engine.broker.Metadata.TopicOf(c.tenant, p.Sink.Topic)
	if t == nil {
		return nil
	}
	warn := func(problem string, settings ...string) []string {
		return []string{fmt.Sprintf("The topic %s %s, %s", syntax.QuoteString(t.Name), problem, alterHint(t, settings...))}
	}
	byClock, windows := t.Settings.Delete && t.Settings.RetentionMs >= 0, p.Sink.Table && p.Sink.KeyFormat.Window != ""
	deletes := fmt.Sprintf("deletes records that are older than its retention.ms=%d", t.Settings.RetentionMs)
	hasRetention := slices.ContainsFunc(p.Stages, func(s *plan.Stage) bool { return s.Window() != nil && s.Window().Retention != 0 })
	switch oldestKept := task.OldestKept(t, c.engine.now()); {
	case windows && byClock:
		return warn(deletes+", so windows over older records vanish at once. To keep them", "cleanup.policy=compact,delete", "retention.ms=-1")
	case p.Sink.Retention != 0 && hasRetention && !task.DeletesWindows(t):
		return warn("does not let the query delete windows. For RETENTION to apply", "cleanup.policy=compact,delete", "retention.ms=-1")
	case byClock && p.Sink.Table:
		return warn(deletes+", so the table loses the rows that have not changed for that long. To keep them", "cleanup.policy=compact")
	case oldestKept > 0 && hasExpired(oldestKept):
		return warn(deletes+", and the query has such results. To keep them", "retention.ms=-1")
	}
	return nil
}

// readsBefore reports whether a new query begins with a stream's record from before a time. It looks only
// at the first record of each partition. The counter exec.Expired reveals the other cases.
func (c *caller) readsBefore(p *plan.Plan, time int64) bool {
	return slices.ContainsFunc(p.Sources(), func(source *plan.Source) bool {
		t := c.engine.broker.Metadata.TopicOf(c.tenant, source.Topic)
		return t != nil && source.Earliest && !source.Table && slices.ContainsFunc(t.Partitions, func(p *shard.Partition) bool {
			log, err := p.Log()
			if err != nil {
				return false
			}
			first, err := log.OffsetForTime(0, log.LastStable())
			return err == nil && first.Offset >= 0 && first.Timestamp < time
		})
	})
}

// relationWarnings returns the warnings of DESCRIBE EXTENDED.
func (c *caller) relationWarnings(d *definitions, r *Relation) (warnings []string) {
	if r.Table {
		warnings = slices.Concat(c.tombstoneWarnings(d, r.Name, r.Topic), c.compactionWarnings(d, r.Topic))
	}
	for _, q := range r.Writers {
		if q.Warning != "" {
			warnings = append(warnings, q.ID+": "+q.Warning+".")
		}
		if q.Plan != nil {
			warnings = append(warnings, c.sinkWarnings(q.Plan, func(int64) bool {
				return q.Status != nil && q.Status.Counters[exec.Expired] > 0
			})...)
		}
	}
	return slices.Compact(warnings)
}

// restartWarnings returns a warning if a new query follows a terminated one, and starts at the end of a stream.
func (c *change) restartWarnings() []string {
	p := c.planned
	old := c.known.declared(p.Plan.Sink.Relation)
	if p.Relation == nil || old == nil || !old.Derived ||
		!slices.ContainsFunc(p.Plan.Sources(), func(s *plan.Source) bool { return !s.Earliest }) {
		return nil
	}
	return []string{fmt.Sprintf("The previous query of %s was terminated, and the new one starts at the end of its streams. It skips any records "+
		"that the previous query had not processed. To include them, SET 'auto.offset.reset'='earliest', drop the %s and create it again%s.",
		syntax.FormatName(old.Name), old.Kind(), p.Plan.DropHint())}
}

// warnings returns those of a change that has succeeded.
func (c *change) warnings(ctx context.Context) []string {
	p := c.planned
	if p.Plan != nil {
		hasExpired := func(oldestKept int64) bool { return p.Replaces == "" && c.readsBefore(p.Plan, oldestKept) }
		warnings := slices.Concat(p.Warnings, c.sourceWarnings(c.known, p.Plan), c.sinkWarnings(p.Plan, hasExpired), c.sink.warnings())
		if p.Replaces == "" && p.Rebuild == nil {
			warnings = slices.Concat(warnings, c.pastRowWarnings(p.Plan), newWriterWarnings(c.known, p.Plan), c.restartWarnings())
		}
		return append(warnings, c.chainWarnings(ctx, c.known, p.Plan)...)
	}
	r, warnings := p.Relation, p.Warnings
	if r == nil || !r.Table {
		return warnings
	}
	if c.known.relation(r.Name) == nil {
		warnings = slices.Concat(warnings, c.captureWarnings(ctx, r.Topic))
	}
	if !slices.ContainsFunc(p.CreateTopics, func(t plan.Topic) bool { return t.Name == r.Topic }) {
		return slices.Concat(warnings, c.tombstoneWarnings(c.known, r.Name, r.Topic),
			c.compactionWarnings(c.engine.definitions(c.tenant), r.Topic))
	}
	return warnings
}
