package sql

import (
	"encoding/json"
	"errors"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/state/job"
	"github.com/polylog-mq/polylog/internal/state/relation"
)

// A query's rows stay interleaved in its topic after the query is gone, and a stream's batches do not show who
// wrote them. So every stream and table over such a topic stores plan.Relation.Written. While none is declared,
// only the nodes' memory knows.

// writtenTopics returns d.written. earlier is that of the tenant's previous definitions.
func (e *Engine) writtenTopics(tenant string, d *definitions, earlier map[record.TopicID]bool) map[record.TopicID]bool {
	written := map[record.TopicID]bool{}
	for id := range earlier {
		if e.broker.Jobs.Topic(id) != nil {
			written[id] = true
		}
	}
	for _, q := range d.queries {
		written[q.spec.Sink] = true
	}
	for _, stored := range d.relations {
		switch r := stored.declared; {
		case r == nil:
		case r.Written != 0:
			written[r.Written] = true
		case r.Derived: // stored by an earlier release
			if t := e.broker.Metadata.TopicOf(tenant, r.Topic); t != nil {
				written[t.ID] = true
			}
		}
	}
	return written
}

// writtenID returns plan.Relation.Written for a topic. sink is the topic of the statement's own query, or "".
func (c *caller) writtenID(d *definitions, topic, sink string) record.TopicID {
	if t := c.engine.broker.Metadata.TopicOf(c.tenant, topic); t != nil && (topic == sink || d.written[t.ID]) {
		return t.ID
	}
	return 0
}

// hadWriter returns Exported.Written.
func (e *Engine) hadWriter(tenant string, d *definitions, r *plan.Relation) bool {
	t := e.broker.Metadata.TopicOf(tenant, r.Topic)
	return !r.Table && t != nil && (r.Derived || r.Written == t.ID) && len(d.writersOf(r.Topic)) == 0
}

// markWritten adds to a change the other streams and tables over a query's topic that lack plan.Relation.Written.
func (c *caller) markWritten(d *definitions, change *relation.Change, sink string) (err error) {
	id := c.writtenID(d, sink, sink)
	for _, r := range d.relations {
		if id == 0 || r.declared == nil || r.declared.Topic != sink || r.declared.Derived || r.declared.Written == id || r.builtIn() ||
			slices.Contains(change.Drop, r.Key()) ||
			slices.ContainsFunc(change.Put, func(put relation.Relation) bool { return put.Key() == r.Key() }) {
			continue
		}
		put, declared := *r.Relation, *r.declared
		declared.Written = id
		if put.Definition, err = json.Marshal(&declared); err != nil {
			return err
		}
		change.Put = append(change.Put, put)
	}
	return nil
}

// rememberWriter stores markWritten's change before a query is terminated. There is one only if an earlier release
// has created the query.
func (c *caller) rememberWriter(client shard.Client, q *storedQuery) error {
	meta := c.engine.broker.Metadata
	if q.spec.Plan == nil || c.engine.broker.Jobs.Topic(q.spec.Sink) == nil {
		return nil
	}
	for attempt := 1; ; attempt++ {
		d := c.engine.definitions(c.tenant)
		change := &relation.Change{Tenant: c.tenant, Revision: d.revision}
		if err := c.markWritten(d, change, q.spec.Plan.Sink.Topic); err != nil || len(change.Put) == 0 {
			return err
		}
		_, err := broker.AwaitValue(func(done func(*job.Job, error)) { meta.ChangeRelations(client, change, nil, done) })
		if !errors.Is(err, relation.ErrStale) || attempt == maxAttempts || meta.AwaitDefinitions() != nil {
			return err
		}
	}
}
