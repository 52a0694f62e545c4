package sql

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/relation"
)

// A new query may write to a topic that exists. Before the query is created, its statement
//
//  1. waits until dropped queries can write nothing more to the topic,
//  2. for a table, checks that all records are rows that an earlier table's query has written, and
//  3. deletes those records, so that the table has only the new query's rows.
//
// The deletion names the offsets that were checked, so it removes no later record, however late it is
// applied. After a crash the query does not exist, and the statement can be repeated. A rebuild needs none of
// this, because its query waits by itself, and keeps the old rows.

var errSinkStalled = fmt.Errorf("there was no progress for %v", sinkStallTimeout)

// sinkCheck is how far a statement has checked its query's topic. It lasts through the statement's
// attempts, so that none reads a record again.
type sinkCheck struct {
	// topic is nil unless the statement's new query writes to an existing topic.
	topic *shard.Topic
	// next has each partition's first offset that is not checked. It is empty for a stream.
	next []record.Offset
	// cleared means that the statement has deleted records.
	cleared bool
	// repeats means that the statement's stream keeps records that its query may write again.
	repeats bool
}

// checkSink does the first two steps. It ends with the client's context.
func (c *change) checkSink(ctx context.Context) error {
	var t *shard.Topic
	p, e := c.planned.Plan, c.engine
	if p != nil && c.planned.Replaces == "" && c.planned.Rebuild == nil {
		t = e.broker.Metadata.TopicOf(c.tenant, p.Sink.Topic)
	}
	isNew := t != nil && (c.sink.topic == nil || c.sink.topic.ID != t.ID)
	if t == nil || isNew {
		c.sink = sinkCheck{}
	}
	c.sink.topic = t
	if t == nil {
		return nil
	}
	if isNew { // the first check may take long, so it must not hold up other statements
		<-e.changing
		defer func() { e.changing <- struct{}{} }()
	}
	if err := e.awaitDroppedQueries(ctx, t); err != nil || !p.Sink.Table {
		rereads := slices.ContainsFunc(p.Sources(), func(s *plan.Source) bool { return s.Earliest && !s.Table })
		c.sink.repeats = c.planned.Relation != nil && c.planned.Relation.Derived && rereads && hasRecords(t)
		return err
	}
	if isNew {
		if err := acquire(ctx, e.checking); err != nil {
			return err
		}
		defer func() { <-e.checking }()
	}
	return c.checkOldRows(ctx)
}

// awaitDroppedQueries returns once no deleted job can write to a topic.
func (e *Engine) awaitDroppedQueries(ctx context.Context, t *shard.Topic) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer e.opts.Clock.AfterFunc(sinkStallTimeout, func() { cancel(errSinkStalled) }).Stop()
	err := e.broker.Metadata.AwaitDefinitions()
	for shards := e.broker.Shards(); err == nil && len(shards) > 0; {
		request := job.LingeringOutput{Shard: shards[0], Topic: t.ID}
		a, failure := broker.AwaitValueContext(ctx, func(done func(job.Answer, error)) { e.opts.Jobs.Ask(request, done) })
		if failure == nil && !a.Lingers {
			shards = shards[1:]
		} else {
			err = e.sleep(ctx, lingerInterval)
		}
	}
	if err != nil {
		return errorf(Unavailable, nil, "waiting until dropped queries have delivered their results to %s: %w; "+
			"consume its messages if it is a full queue, or else run polylog health", syntax.QuoteString(t.Name), err)
	}
	return nil
}

// checkOldRows refuses a table's topic unless the statement may delete all its records.
func (c *change) checkOldRows(ctx context.Context) error {
	s, name := &c.sink, c.sink.topic.Name
	l, err := c.openLogs(ctx, []string{name}, false)
	if err != nil {
		return err
	}
	s.topic = l.topics[name]
	if !hasRecords(s.topic) {
		return nil
	}
	what := describeTopic(s.topic).Kind + " " + syntax.QuoteString(name)
	refuse := func(reason string) error {
		return fmt.Errorf("the %s has records, which would be rows of the new table, and %s: choose another KAFKA_TOPIC, or first delete the %[1]s", what, reason)
	}
	if s.topic.Definition != nil {
		return refuse("they may be messages that consumers wait for")
	}
	switch foreign, err := s.findForeign(ctx, l); {
	case err != nil:
		return errorf(Unavailable, nil, "checking the records of the %s: %w", what, err)
	case foreign:
		return refuse("not all of them were written by a table's query")
	}
	for _, r := range c.known.relations {
		if r.declared != nil && r.declared.Table && r.declared.Topic == name { // its readers would not notice the deletion
			remedy := "or choose another KAFKA_TOPIC"
			if p := c.planned.Plan; r.declared.Derived && r.declared.Captured == nil && r.Name == p.Sink.Relation && p.CanRebuild() {
				remedy = "or add REBUILD=true to WITH"
			}
			return fmt.Errorf("the %s has old rows, which cannot be deleted while the table %s reads them: first DROP TABLE %[2]s, %s",
				what, syntax.FormatName(r.Name), remedy)
		}
	}
	return nil
}

// findForeign reports whether the topic has a record that no table's query has written. It looks at the
// batches that are not checked yet, and holds one read at a time in memory.
func (s *sinkCheck) findForeign(ctx context.Context, l *logs) (found bool, _ error) {
	t, opts := s.topic, &l.engine.opts
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stalled := opts.Clock.AfterFunc(sinkStallTimeout, func() { cancel(errSinkStalled) })
	defer stalled.Stop()
	began := opts.Clock.Mono()
	reported := began
	s.next = append(s.next, make([]record.Offset, len(t.Partitions)-len(s.next))...)
	for number, p := range t.Partitions {
		log, err := p.Log()
		if err != nil {
			return false, err
		}
		end := log.HighWatermark()
		found = log.LastStable() < end // only another producer can have an open transaction
		err = l.repeatRead(ctx, t.Name, number, max(s.next[number], log.LogStartOffset()),
			end, func(from record.Offset) (record.Offset, bool, error) {
				next, err := l.Read(t.Name, number, from, batchBytes, func(batch []byte) bool {
					h, err := record.ParseHeader(batch)
					found = found || err != nil || h.Count > 0 && !job.IsDerived(&h)
					return !found
				})
				if next > from {
					stalled.Reset(sinkStallTimeout)
				}
				if now := opts.Clock.Mono(); now-reported >= sinkReportInterval {
					reported = now
					opts.Logger.Info("CREATE TABLE is checking the records of an existing topic", "topic", t.Name,
						"partition", number, "partitions", len(t.Partitions), "offset", from, "end", end, "elapsed", (now - began).Round(time.Second))
				}
				return next, !found, err
			})
		if found || err != nil {
			return found, err
		}
		s.next[number] = end
	}
	return false, nil
}

// clearSink deletes the records that checkSink has checked.
func (c *change) clearSink(ctx context.Context) error {
	s := &c.sink
	var partitions []*shard.Partition
	for number, next := range s.next {
		p := s.topic.Partitions[number]
		if bounds, _ := p.LastBounds(); next > bounds.Start {
			partitions = append(partitions, p)
		}
	}
	if len(partitions) == 0 {
		return nil
	}
	name := syntax.QuoteString(s.topic.Name)
	if err := c.authorize(access.Delete, s.topic.Name); err != nil {
		return fmt.Errorf("the topic %s has the rows of an earlier query, which must be deleted: %w; ask for that right, or choose another KAFKA_TOPIC", name, err)
	}
	// A query that was created since the statement was planned may have written some of the records.
	if err := c.engine.broker.Metadata.AwaitDefinitions(); err != nil {
		return err
	} else if c.revision() != c.known.revision {
		return relation.ErrStale
	}
	s.cleared = true
	err := awaitAll(ctx, partitions, func(p *shard.Partition, done func(error)) {
		p.DeleteRecordsIgnoringPolicy(c.client, s.next[p.Number()], func(_ record.Offset, err error) { done(err) })
	})
	if err != nil {
		return errorf(kindOf(err), nil, "deleting the rows of an earlier query from the topic %s: %v; run the statement again", name, err)
	}
	return nil
}

// warnings returns a warning if the statement has deleted records or may repeat some, or else nil.
func (s *sinkCheck) warnings() []string {
	if s.repeats {
		return []string{fmt.Sprintf("The %s %s already has records, and the query reads its sources from the earliest offset, so it writes again "+
			"any results that an earlier query left there. To have each result once, drop the stream with DELETE TOPIC, and create it again.",
			describeTopic(s.topic).Kind, syntax.QuoteString(s.topic.Name))}
	}
	if !s.cleared {
		return nil
	}
	return []string{fmt.Sprintf("The rows of an earlier query were deleted from the topic %s, without tombstones. "+
		"A consumer that keeps a copy of them must discard it, and read the topic from its start. To avoid that next time, "+
		"do not drop the table, but replace it with REBUILD=true.", syntax.QuoteString(s.topic.Name))}
}
