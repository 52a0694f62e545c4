package sql

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/task"
)

// A query writes each key of a table to one partition. If the topic already has the key in another
// partition, that old row can have the later timestamp, and would then stay. So CREATE TABLE ... AS
// reads all records of an existing topic before the query starts.

var (
	errSinkChanged = errors.New("the partitions of the table's topic have changed meanwhile")
	errSinkStalled = fmt.Errorf("no record could be read for %v", sinkStallTimeout)
)

// sinkCheck is how far a statement has checked its table's topic. It lasts through the statement's
// attempts, so that none reads a record again.
type sinkCheck struct {
	// topic is nil unless the statement's new query writes a table to an existing topic.
	topic *shard.Topic
	// next has each partition's first offset that is not checked.
	next []record.Offset
	// hasRecords means that the topic had records before the query started.
	hasRecords bool
}

// checkSinkKeys refuses a new query whose table's topic has keys in other partitions than the query
// would write them to. It ends with the client's context.
func (c *change) checkSinkKeys(ctx context.Context) error {
	var t *shard.Topic
	p := c.planned.Plan
	if p != nil && p.Sink.Table && c.planned.Replaces == "" {
		t = c.engine.broker.Metadata.TopicOf(c.tenant, p.Sink.Topic)
	}
	if t == nil {
		c.sink = sinkCheck{}
		return nil
	}
	isNew := c.sink.topic == nil || !task.SamePartitions(c.sink.topic, t)
	if isNew {
		c.sink = sinkCheck{topic: t, next: make([]record.Offset, len(t.Partitions))}
	}
	c.sink.hasRecords = describeTopic(t).Records > 0
	if len(t.Partitions) == 1 {
		return nil
	}
	if e := c.engine; isNew { // reading the whole topic may take long, so it holds up only other such checks
		<-e.changing
		defer func() { e.changing <- struct{}{} }()
		if err := acquire(ctx, e.checking); err != nil {
			return err
		}
		defer func() { <-e.checking }()
	}
	return c.sink.read(ctx, &c.caller, p.Sink)
}

// sinkHasChanged reports whether keys belong to other partitions than they did in checkSinkKeys. A change
// that comes after the query's definition moves no key: see task.Spec.
func (c *change) sinkHasChanged() bool {
	if c.sink.topic == nil {
		return false
	}
	t := c.engine.broker.Metadata.TopicOf(c.tenant, c.sink.topic.Name)
	return t == nil || !task.SamePartitions(c.sink.topic, t)
}

// warnings returns a warning if the table starts with rows that its query has not written, or else nil.
func (s *sinkCheck) warnings() []string {
	if !s.hasRecords {
		return nil
	}
	return []string{fmt.Sprintf("The topic %s already has records. Each old row stays in the table until the query writes its key, even if the query "+
		"would not give that row. To start empty, drop the table with DELETE TOPIC, and create it again.", syntax.QuoteString(s.topic.Name))}
}

// read checks the records that are not checked yet. It holds one read at a time in memory.
func (s *sinkCheck) read(ctx context.Context, c *caller, sink *plan.Sink) error {
	t, clock := s.topic, c.engine.opts.Clock
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stalled := clock.AfterFunc(sinkStallTimeout, func() { cancel(errSinkStalled) })
	defer stalled.Stop()
	began := clock.Mono()
	reported, size := began, 0
	l, err := c.openLogs(ctx, []string{t.Name}, false)
	for number := 0; err == nil && number < len(t.Partitions); number++ {
		p, wanted := t.Partitions[number], number
		end := p.LastStable()
		err = l.scan(ctx, t.Name, number, max(s.next[number], p.LogStartOffset()), end, func(r *record.Record) bool {
			if r.Key != nil {
				wanted = task.PartitionOf(t, sink, r.Key)
			}
			if size += r.MaxSize(); size >= batchBytes {
				size = 0
				stalled.Reset(sinkStallTimeout)
				if now := clock.Mono(); now-reported >= sinkReportInterval {
					reported = now
					c.engine.opts.Logger.Info("CREATE TABLE is checking the keys in an existing topic", "topic", t.Name,
						"partition", number, "partitions", len(t.Partitions), "offset", r.Offset, "end", end, "elapsed", (now - began).Round(time.Second))
				}
			}
			return wanted == number
		})
		if wanted != number {
			return fmt.Errorf("the topic %s has a key in partition %d that the query would write to partition %d, as after partitions were added, "+
				"so old rows could hide new ones: choose another KAFKA_TOPIC, or first delete the topic", syntax.QuoteString(t.Name), number, wanted)
		}
		s.next[number] = end
		stalled.Reset(sinkStallTimeout)
	}
	if err != nil {
		return errorf(Unavailable, nil, "checking the keys in the topic %s: %w", syntax.QuoteString(t.Name), err)
	}
	return nil
}
