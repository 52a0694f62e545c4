package sql

import (
	"fmt"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
)

// tombstoneWarnings returns a warning if a deleted row of a table can come back, or else nil.
// Compaction works within a partition, so it can remove a key's tombstone and keep the key's older row
// in another partition. A query that writes the table keeps each key in one partition.
func (c *caller) tombstoneWarnings(d *definitions, table, topic string) []string {
	t := c.engine.broker.Metadata.TopicOf(c.tenant, topic)
	if t == nil || len(t.Partitions) == 1 || !t.Settings.Compact || t.Settings.DeleteRetentionMs == math.MaxInt64 ||
		slices.ContainsFunc(d.queries, func(q *storedQuery) bool { return q.spec.Sink == t.ID && q.spec.Plan.Sink.Table }) {
		return nil
	}
	return []string{fmt.Sprintf("If a key of %s has moved to another partition and is deleted, its old row comes back once compaction "+
		"removes the tombstone. To keep tombstones, run: polylog topic alter %s --config delete.retention.ms=%d",
		syntax.FormatName(table), topic, int64(math.MaxInt64))}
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

// warnings returns those of a change that has succeeded.
func (c *change) warnings() []string {
	p := c.planned
	warnings := slices.Clip(p.Warnings)
	if p.Plan != nil {
		warnings = append(warnings, c.sourceWarnings(c.known, p.Plan)...)
	}
	if r := p.Relation; r != nil && r.Table && !slices.ContainsFunc(p.CreateTopics, func(t plan.Topic) bool { return t.Name == r.Topic }) {
		warnings = append(warnings, c.tombstoneWarnings(c.known, r.Name, r.Topic)...)
	}
	return warnings
}
