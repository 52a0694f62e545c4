package sql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/registry"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/store"
)

// logs reads committed records for one query. It implements local.Topics and format.Schemas. Those
// methods wait for the cluster only to read a remote partition. Otherwise they answer "not yet", and
// leave the waiting to catchUp, which runs outside the query's turn.
type logs struct {
	engine   *Engine
	registry registry.Tenant
	// context is the registry's context of the schema ids in records.
	context string
	// topics has the latest view of each topic. A topic that is created again is another topic.
	topics     map[string]*shard.Topic
	partitions int
	// recoveries has the Recoveries of each shard when the query first used it.
	recoveries map[record.ShardID]uint32
	// unsettled is nil if all records of queues are read. Otherwise it has, by queue, the part of the
	// log about which the queue's leader was last asked.
	unsettled map[record.PartitionID]*window
	// checkedTo has the partitions' ends from before the last metadata barrier. schemasCurrent is set
	// while no later record has been read, so that an unknown schema id needs no new barrier.
	checkedTo                     map[record.PartitionID]record.Offset
	schemasCurrent, schemasWanted bool
	// offsetsAt has the results of OffsetAt. A query starts over after each "not yet", and must not
	// load the earlier partitions' blocks from the bucket again.
	offsetsAt map[timeSearch]record.Offset

	result shard.Result
	// readLimit, unless it is 0, is the most bytes of a read for which memory is reserved. A larger
	// batch raises it and sets memoryWanted, and is read in a later step. largeBatchIn is the partition
	// that has last raised the limit.
	readLimit    int
	memoryWanted bool
	largeBatchIn record.PartitionID
}

// window lists the unsettled messages of a queue in [from, to).
type window struct {
	queue    *queues.Queue
	from, to record.Offset
	// spans is sorted and without overlaps. It is valid once known is set.
	spans []queues.Span
	known bool
}

// openLogs returns when this node has all records that were committed to the topics before the call.
func (c *caller) openLogs(ctx context.Context, names []string, onlyUnsettled bool) (*logs, error) {
	l := &logs{engine: c.engine, registry: c.registry(), topics: map[string]*shard.Topic{}, recoveries: map[record.ShardID]uint32{}}
	if onlyUnsettled {
		l.unsettled = map[record.PartitionID]*window{}
	}
	var shards []record.ShardID
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		t, err := c.topic(name)
		if err != nil {
			return nil, err
		}
		l.topics[name], l.partitions = t, l.partitions+len(t.Partitions)
		l.context = cmp.Or(l.context, registry.ContextOf(t))
		for _, p := range t.Partitions {
			if c.engine.broker.Replicated(p.Shard()) && !slices.Contains(shards, p.Shard()) {
				shards = append(shards, p.Shard())
			}
		}
	}
	if err := awaitAll(ctx, shards, c.engine.broker.ReadBarrier); err != nil {
		return nil, err
	}
	return l, c.engine.broker.RenewBounds(ctx, broker.PartitionsOf(maps.Values(l.topics)), shard.Recent)
}

func deletedTopic(name string) error {
	return fmt.Errorf("the topic %s was deleted", syntax.QuoteString(name))
}

// Partitions implements local.Topics.
func (l *logs) Partitions(topic string) (int, error) {
	old := l.topics[topic]
	t := l.engine.broker.Jobs.Topic(old.ID)
	if t == nil {
		return 0, deletedTopic(topic)
	}
	l.topics[topic], l.partitions = t, l.partitions+len(t.Partitions)-len(old.Partitions)
	return len(t.Partitions), nil
}

// partition returns a partition's log. The query's reads and its waiter renew the bounds of a remote one.
func (l *logs) partition(topic string, number int) (*shard.Log, error) {
	p := l.topics[topic].Partitions[number]
	if _, used := l.recoveries[p.Shard()]; !used {
		l.recoveries[p.Shard()] = p.Recoveries()
	}
	switch err := p.CheckRecoveries(l.recoveries[p.Shard()]); {
	case p.Deleted():
		return nil, deletedTopic(topic)
	case err != nil:
		return nil, readError(topic, err)
	case p.Undefined():
		return nil, exec.ErrNotYet
	default:
		return p.LastLog()
	}
}

// Bounds implements local.Topics.
func (l *logs) Bounds(topic string, partition int) (start, end record.Offset, err error) {
	log, err := l.partition(topic, partition)
	if err != nil {
		return 0, 0, err
	}
	start = log.LogStartOffset()
	return start, max(start, log.LastStable()), nil
}

// OffsetAt implements local.Topics.
func (l *logs) OffsetAt(topic string, partition int, time int64) (record.Offset, error) {
	log, err := l.partition(topic, partition)
	if err != nil {
		return 0, err
	}
	search := timeSearch{log.Partition().ID(), time}
	if o, known := l.offsetsAt[search]; known {
		return o, nil
	}
	end := log.LastStable()
	found, err := log.TryOffsetForTime(time, end)
	if err != nil || found.Offset < 0 {
		return end, readError(topic, err)
	}
	if l.offsetsAt == nil {
		l.offsetsAt = map[timeSearch]record.Offset{}
	}
	l.offsetsAt[search] = found.Offset
	return found.Offset, nil
}

// timeSearch is a search for the first record of a partition at or after a time, in ms.
type timeSearch struct {
	partition record.PartitionID
	time      int64
}

func readError(topic string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, exec.ErrNotYet), errors.Is(err, broker.ErrOffsetOutOfRange), errors.Is(err, broker.ErrUnknownPartition):
		return exec.ErrNotYet // the next call of Bounds tells what has happened
	case errors.Is(err, broker.ErrCold): // a query must not wait during its turn
		return exec.ErrNotYet
	}
	return fmt.Errorf("reading the topic %s: %w", syntax.QuoteString(topic), err)
}

// Read implements local.Topics.
func (l *logs) Read(
	topic string, partition int, from record.Offset, maxBytes int, visit func([]byte) bool,
) (next record.Offset, err error) {
	log, err := l.partition(topic, partition)
	if err != nil {
		return 0, err
	}
	end := log.LastStable()
	if l.unsettled == nil || !isQueue(l.topics[topic]) {
		next, err = l.readCommitted(log, from, end, maxBytes, visit)
		return next, readError(topic, err)
	}
	w := l.unsettled[log.Partition().ID()]
	if w == nil || from < w.from || from >= w.to {
		w = &window{queue: l.engine.broker.QueueOf(log.Partition()), from: from, to: min(end, from+queueWindow)}
		l.unsettled[log.Partition().ID()] = w
	}
	if !w.known {
		return 0, exec.ErrNotYet
	}
	i := slices.IndexFunc(w.spans, func(s queues.Span) bool { return s.Last >= from })
	if i < 0 {
		return w.to, nil
	}
	next, err = l.readCommitted(log, max(from, w.spans[i].First), w.to, maxBytes, func(batch []byte) bool {
		batch = keepUnsettled(batch, w.spans)
		return batch == nil || visit(batch)
	})
	return next, readError(topic, err)
}

// readCommitted visits the batches of one read, without markers and aborted transactions.
func (l *logs) readCommitted(log *shard.Log, from, end record.Offset, maxBytes int, visit func([]byte) bool) (record.Offset, error) {
	defer l.result.Release()
	maxBytes = min(maxBytes, cmp.Or(l.readLimit, maxBytes), max(readAheadBytes/l.partitions, leastReadBytes))
	l.result.MaxBatch, l.result.NoWait = l.readLimit, true
	aborted, err := log.Read(&l.result, from, end, maxBytes)
	if err != nil {
		return 0, err
	}
	if size := l.result.Oversize; size > 0 {
		l.readLimit, l.memoryWanted, l.largeBatchIn = size, true, log.Partition().ID()
		return 0, exec.ErrNotYet
	}
	if l.largeBatchIn == log.Partition().ID() {
		l.readLimit = min(l.readLimit, usualReadBytes)
	}
	next := min(l.result.Next, end)
	if next > l.checkedTo[log.Partition().ID()] {
		l.schemasCurrent = false
	}
	l.result.Batches(func(_ *store.Run, batch []byte) bool {
		h, err := record.ParseHeader(batch)
		if err != nil || h.Control() || h.Transactional() && shard.IsAborted(aborted, &h) {
			return true
		}
		if visit(batch) {
			return true
		}
		next = min(next, h.LastOffset()+1)
		return false
	})
	return next, nil
}

// keepUnsettled returns a batch with only the records in the spans, or nil if there are none.
func keepUnsettled(batch []byte, spans []queues.Span) []byte {
	var builder record.Builder
	builder.Reset(record.Template(record.None))
	err := record.Records(batch, func(r record.Record) error {
		if queues.Covers(spans, r.Offset) {
			return builder.AddAt(r)
		}
		return nil
	})
	if err != nil {
		return batch // the task counts it as undecodable
	}
	if builder.Count() == 0 {
		return nil
	}
	kept, _ := builder.Batch() // nil after an error, which only compression can cause
	return kept
}

// Schema implements format.Schemas.
func (l *logs) Schema(ref schema.Ref) (*schema.Compiled, error) {
	if s := registry.Find(l.registry.Local(), ref, l.context); s != nil {
		return l.registry.Compiled(s)
	}
	if l.schemasCurrent || !l.engine.broker.Replicated(record.MetadataShard) {
		return nil, format.ErrUnknownSchema
	}
	l.schemasWanted = true
	return nil, format.ErrNotYet
}

// catchUp waits for what earlier calls have answered "not yet" about, and reports whether there was any.
func (l *logs) catchUp(ctx context.Context) (waited bool, err error) {
	waited = l.schemasWanted
	if waited {
		l.checkedTo = map[record.PartitionID]record.Offset{}
		for _, i := range l.interests(nil) {
			l.checkedTo[i.Partition.ID()] = i.Seen
		}
		if err := l.engine.broker.Metadata.AwaitDefinitionsContext(ctx); err != nil {
			return false, err
		}
		l.schemasWanted, l.schemasCurrent = false, true
	}
	for _, w := range l.unsettled {
		if !w.known {
			if err := w.ask(ctx); err != nil {
				return false, fmt.Errorf("reading the queue %s: %w", syntax.QuoteString(w.queue.Name()), err)
			}
			waited = true
		}
	}
	return waited, nil
}

// ask finds the messages that are ready or in flight.
func (w *window) ask(ctx context.Context) error {
	var all []queues.Span
	for _, ask := range []func(from, to record.Offset, done func([]queues.Span, error)){w.queue.Waiting, w.queue.InFlight} {
		spans, err := broker.AwaitValueContext(ctx, func(done func([]queues.Span, error)) { ask(w.from, w.to, done) })
		if err != nil {
			return err
		}
		all = append(all, spans...)
	}
	slices.SortFunc(all, func(a, b queues.Span) int { return cmp.Compare(a.First, b.First) })
	for _, s := range all {
		if n := len(w.spans); n > 0 && s.First <= w.spans[n-1].Last {
			w.spans[n-1].Last = max(w.spans[n-1].Last, s.Last)
		} else {
			w.spans = append(w.spans, s)
		}
	}
	w.known = true
	return nil
}

// interests appends each partition with the offset up to which it can be read now.
func (l *logs) interests(dst []shard.Interest) []shard.Interest {
	for _, t := range l.topics {
		for _, p := range t.Partitions {
			bounds, _ := p.LastBounds() // if they are unknown, the wait ends when they arrive
			dst = append(dst, shard.Interest{Partition: p, Seen: bounds.Stable, Stable: true})
		}
	}
	return dst
}

// readRecords visits the records of one read from an offset on, until visit returns false, and
// returns the offset of the first record that visit has not accepted. It skips malformed batches.
func (l *logs) readRecords(topic string, partition int, from record.Offset, visit func(r *record.Record) bool) (record.Offset, error) {
	refused := record.Offset(-1)
	next, err := l.Read(topic, partition, from, batchBytes, func(batch []byte) bool {
		_ = record.Records(batch, func(r record.Record) error {
			if r.Offset >= from && !visit(&r) {
				refused = r.Offset
				return record.SkipRest
			}
			return nil
		})
		return refused < 0
	})
	if refused >= 0 {
		return refused, err
	}
	return next, err
}

// repeatRead calls read until it has reached end or wants no more, and waits after each "not yet".
func (l *logs) repeatRead(ctx context.Context, topic string, partition int, from, end record.Offset,
	read func(from record.Offset) (next record.Offset, more bool, err error),
) error {
	for from < end {
		if err := context.Cause(ctx); err != nil {
			return err
		}
		next, more, err := read(from)
		if errors.Is(err, exec.ErrNotYet) || err == nil && more && next <= from {
			var waited bool
			waited, err = l.catchUp(ctx)
			if err == nil && !waited {
				err = l.engine.sleep(ctx, retryInterval)
			}
			bounds, _ := l.topics[topic].Partitions[partition].LastBounds()
			next = bounds.Start
		}
		if err != nil || !more {
			return err
		}
		from = max(from, next)
	}
	return nil
}
