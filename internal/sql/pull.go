package sql

import (
	"context"
	"encoding/json"
	"errors"
	"hash/fnv"
	"math"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/local"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/store"
	"github.com/polylog-mq/polylog/internal/sql/task"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// A pull query reads this node's copy of a table's topic, which has the last record of each key:
//
//	topic ─► tableFeeder ─► copy, by decoded key and window ─► tableRows ─► the query's source
//
// The bytes of a copy are specified in docs/format/sql-jobs.md.

// currentRows returns what a pull query reads, once the copy has every record that this node has.
func (r *running) currentRows(source *plan.Source) (local.Topics, error) {
	if slices.ContainsFunc(source.Read, func(read plan.Read) bool { return read.Part == plan.PartOffset }) {
		return nil, errorf(Invalid, nil, "a pull query cannot read ROWOFFSET: add EMIT CHANGES, or remove the column")
	}
	t := r.logs.topics[source.Topic]
	rows := &tableRows{logs: r.logs, source: source, ranges: keyRanges(source), oldest: math.MinInt64}
	feeder := &tableFeeder{running: r, source: source}
	err := r.retry(func() (err error) {
		if feeder.key, err = format.NewDecoder(source.KeyFormat, source.KeyColumns, nil, r.logs); err != nil {
			return err
		}
		for len(rows.partitions) < len(t.Partitions) {
			p, err := feeder.catchUp(t, len(rows.partitions))
			if err != nil {
				return err
			}
			rows.partitions = append(rows.partitions, p)
		}
		return nil
	})
	r.logs.readLimit = firstReadBytes
	if err == nil && source.KeyFormat.Window != "" {
		err = rows.limitAge(t, r.engine.opts.Tasks.Retention(shard.TenantKey(t.Tenant), source.Relation))
	}
	return rows, err
}

// tableFeeder applies a topic's records to its copies.
type tableFeeder struct {
	*running
	source *plan.Source
	key    *format.Decoder

	arena                types.Arena
	keyBytes, valueBytes []byte
}

func (f *tableFeeder) catchUp(t *shard.Topic, partition int) (*tablePartition, error) {
	start, end, err := f.logs.Bounds(f.source.Topic, partition)
	if err != nil {
		return nil, err
	}
	// Tables that decode one topic's keys differently need different copies.
	layout, err := json.Marshal(plan.Layout{KeyFormat: f.source.KeyFormat, KeyColumns: f.source.KeyColumns})
	if err != nil {
		return nil, err
	}
	owner := fnv.New64a()
	_, _ = owner.Write(append(layout, t.UUID[:]...)) // a hash never fails
	id := store.CopyID{Shard: uint32(t.Partitions[partition].Shard()), Kind: store.TableCopy, Owner: owner.Sum64(), Part: uint32(partition)}
	log := store.Log{Start: int64(start), End: int64(end)}
	if t.Settings.Compact {
		log.TombstoneRetention = max(time.Duration(min(t.Settings.DeleteRetentionMs, math.MaxInt32))*time.Millisecond, minTombstoneAge)
	}
	view, err := f.engine.opts.Tasks.CatchUp(f.ctx, id, t.ID, log, func(c *store.Copy) error { return f.feed(c, partition, log.End) })
	if errors.Is(err, job.ErrNotYet) {
		err = errorf(Unavailable, nil, "this node cannot open its local store of SQL state: see its log, or ask another node")
	}
	return &tablePartition{view: view, logStart: start}, err
}

// feed applies the records of one read.
func (f *tableFeeder) feed(c *store.Copy, partition int, end int64) error {
	if err := context.Cause(f.ctx); err != nil {
		return err
	}
	// Like a step of the query, a read needs memory and a turn.
	l := f.logs
	l.readLimit = max(l.readLimit, firstReadBytes)
	defer f.buffer.Resize(0)
	if err := f.buffer.Await(readCopies * l.readLimit); err != nil {
		return err
	}
	defer f.endTurn()
	if err := f.beginTurn(); err != nil {
		return err
	}
	from := record.Offset(c.Next())
	next, err := l.readRecords(f.source.Topic, partition, from, func(r *record.Record) bool { return f.apply(c, r) })
	if l.memoryWanted { // the next call reserves enough for the batch
		l.memoryWanted = false
		return nil
	}
	if err != nil {
		return err
	}
	l.readLimit = max(l.readLimit, min(4*l.readLimit, batchBytes))
	if next <= from { // for example, a key's schema is still being looked up
		return exec.ErrNotYet
	}
	return c.Advance(int64(next), end, f.engine.now())
}

// apply adds a record to a copy, and skips one without a readable key, as a table does. It returns
// false if the record must be offered again.
func (f *tableFeeder) apply(c *store.Copy, r *record.Record) bool {
	spec := &f.source.KeyFormat
	key, start, end, err := spec.CutWindow(r.Key)
	if err != nil {
		return true
	}
	f.arena.Reset()
	header, _ := r.Headers.Get(schema.KeyIDHeader)
	values, null, err := f.key.DecodeValues(key, header, &f.arena)
	if err != nil || null {
		return !errors.Is(err, format.ErrNotYet)
	}
	f.keyBytes = f.keyBytes[:0]
	for i, v := range values {
		f.keyBytes = function.Canonical(f.keyBytes, f.source.KeyColumns[i].Type, v)
	}
	if spec.Window != "" {
		f.keyBytes = store.AppendTime(store.AppendTime(f.keyBytes, start), end)
	}
	if r.Value == nil {
		c.Apply(int64(r.Offset), f.keyBytes, nil)
		return true
	}
	b := codec.AppendVarint(codec.AppendVarint(f.valueBytes[:0], r.Offset), r.Timestamp)
	b = codec.AppendBytes(codec.AppendBytes(b, r.Key), r.Value)
	for name, value := range r.Headers.All() {
		b = codec.AppendBytes(codec.AppendBool(codec.AppendBytes(b, name), value != nil), value)
	}
	f.valueBytes = b
	c.Apply(int64(r.Offset), f.keyBytes, b)
	return true
}

// keyRange is a range of a copy's keys, [from, to). A nil to has no bound.
type keyRange struct{ from, to []byte }

// keyRanges returns the ranges that can have rows which satisfy the query's condition.
func keyRanges(source *plan.Source) (ranges []keyRange) {
	l := source.Lookup
	if l == nil || l.Keys == nil {
		return []keyRange{{}}
	}
	for _, key := range l.Keys {
		r := keyRange{key, store.PrefixEnd(key)}
		if source.KeyFormat.Window != "" {
			r = keyRange{store.AppendTime(slices.Clip(key), l.WindowStart.Min), store.PrefixEnd(store.AppendTime(slices.Clip(key), l.WindowStart.Max))}
		}
		ranges = append(ranges, r)
	}
	return ranges
}

// tableRows implements local.Topics with the copies of one table. It numbers a partition's rows in the
// order of their keys, and reports the offset tableEnd after the last.
type tableRows struct {
	logs       *logs
	source     *plan.Source
	ranges     []keyRange
	partitions []*tablePartition
	// oldest is the earliest start of a window, or end of a session, that RETENTION lets the query see.
	oldest  int64
	builder record.Builder
	record  record.Record
}

const tableEnd = math.MaxInt64 / 2

// tablePartition is a query's position in one copy.
type tablePartition struct {
	view task.TableView
	// logStart is the offset below which the topic no longer has records.
	logStart record.Offset
	// The next read continues in the range with this number, at the key resume unless that is nil.
	number int
	resume []byte
}

// limitAge hides the windows that are more than retention ms older than the table's latest record.
func (t *tableRows) limitAge(topic *shard.Topic, retention int64) error {
	if retention == 0 {
		return nil
	}
	for _, p := range topic.Partitions {
		latest, err := p.MaxTimestamp(p.LastStable())
		if err != nil {
			return readError(topic.Name, err)
		}
		if latest.Offset >= 0 {
			t.oldest = max(t.oldest, latest.Timestamp-retention)
		}
	}
	return nil
}

// Partitions implements local.Topics.
func (t *tableRows) Partitions(string) (int, error) { return len(t.partitions), nil }

// Bounds implements local.Topics.
func (*tableRows) Bounds(string, int) (start, end record.Offset, err error) { return 0, tableEnd, nil }

// OffsetAt implements local.Topics.
func (*tableRows) OffsetAt(string, int, int64) (record.Offset, error) { return 0, nil }

// Read implements local.Topics. from must be what the last call has returned.
func (t *tableRows) Read(_ string, partition int, from record.Offset, maxBytes int, visit func([]byte) bool) (record.Offset, error) {
	p, header := t.partitions[partition], record.Template(record.None)
	header.BaseOffset = from
	t.builder.Reset(header)
	defer func() { t.builder, t.record = record.Builder{}, record.Record{} }() // the memory budget does not count them
	for room := min(maxBytes, batchBytes, t.logs.readLimit); room > 0 && p.number < len(t.ranges); {
		r := t.ranges[p.number]
		if p.resume != nil {
			r.from, p.resume = p.resume, nil
		}
		err := p.view.Scan(r.from, r.to, func(key, value []byte) bool {
			if room <= 0 {
				p.resume = slices.Clone(key)
				return false
			}
			room -= len(value)
			t.add(p, value)
			return true
		})
		if err != nil {
			return 0, errorf(Unavailable, nil, "reading this node's copy of the table: %v", err)
		}
		if p.resume == nil {
			p.number++
		}
	}
	if t.builder.Count() > 0 {
		batch, err := t.builder.Batch()
		if err != nil {
			return 0, err
		}
		visit(batch)
	}
	if p.number == len(t.ranges) {
		return tableEnd, nil
	}
	return from + record.Offset(max(t.builder.Count(), 1)), nil
}

// add adds a stored record to the batch, unless it is too old.
func (t *tableRows) add(p *tablePartition, stored []byte) {
	in, r, n := codec.NewReader(stored), &t.record, len(stored)
	offset := record.Offset(in.Varint(0, math.MaxInt64))
	r.Timestamp = in.Varint(math.MinInt64, math.MaxInt64)
	r.Key, r.Value = notNull(in.Bytes(n)), notNull(in.Bytes(n))
	r.Headers.Reset()
	for in.Len() > 0 && in.Err() == nil {
		name, present, value := in.Bytes(n), in.Bool(), notNull(in.Bytes(n))
		if !present {
			value = nil
		}
		r.Headers.Add(string(name), value)
	}
	_, age, end, _ := t.source.KeyFormat.CutWindow(r.Key)
	if t.source.KeyFormat.Window == format.Session {
		age = end
	}
	if offset >= p.logStart && age >= t.oldest {
		t.builder.Add(*r)
	}
}

func notNull(b []byte) []byte {
	if b == nil {
		return []byte{}
	}
	return b
}
