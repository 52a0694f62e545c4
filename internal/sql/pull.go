package sql

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"hash/fnv"
	"math"
	"slices"
	"time"
	"unsafe"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/local"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/store"
	"github.com/polylog-mq/polylog/internal/sql/task"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// A pull query reads this node's copy of a table's topic, which has the last record of each key in
// each partition. If several partitions have the key, exec.Claim decides between them.
//
//	topic ─► tableFeeder ─► copy, by decoded key and window ─► tableRows ─► the query's source
//
// The bytes of a copy are specified in docs/format/sql-jobs.md.

// copyRevision changes with the bytes of a copy, so that no release reads those of another.
const copyRevision = 3

// The first byte of a key in a copy.
const (
	rowPrefix     = 0
	skippedPrefix = 1
)

// currentRows returns what a pull query reads, once the copy has every record that this node has.
// It adds to skipped the bad records that hide a row from the query, and those that have no key in the table.
func (r *running) currentRows(source *plan.Source, skipped *exec.Counters) (local.Topics, error) {
	if slices.ContainsFunc(source.Read, func(read plan.Read) bool { return read.Part == plan.PartOffset }) {
		return nil, errorf(Invalid, nil, "a pull query cannot read ROWOFFSET: add EMIT CHANGES, or remove the column")
	}
	t := r.logs.topics[source.Topic]
	skip := func(bad exec.Problem) {
		skipped[bad.Reason]++
		if bad.Err != nil {
			bad.Topic = source.Topic
			r.report(bad)
		}
	}
	rows := &tableRows{logs: r.logs, ranges: keyRanges(source), skip: skip}
	feeder := &tableFeeder{running: r, source: source, skip: skip}
	err := r.retry(func() (err error) {
		feeder.decoder, err = exec.NewTableDecoder(source, r.logs)
		if errors.Is(err, format.ErrNotYet) {
			return exec.ErrNotYet
		} else if err != nil {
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
	if err == nil {
		err = rows.reportSkipped()
	}
	r.logs.readLimit = firstReadBytes
	rows.cursors = make([]tableCursor, 1)
	if slices.Contains(source.Read, plan.Read{Part: plan.PartPartition}) {
		rows.cursors = make([]tableCursor, len(t.Partitions))
	}
	return rows, err
}

// tableFeeder applies a topic's records to its copies.
type tableFeeder struct {
	*running
	source  *plan.Source
	decoder *exec.TableDecoder
	skip    func(exec.Problem)

	// several is set if the topic has more than one partition. Only then do its copies need tombstones.
	several    bool
	key, value []byte // buffers
}

func (f *tableFeeder) catchUp(t *shard.Topic, partition int) (*tablePartition, error) {
	start, end, err := f.logs.Bounds(f.source.Topic, partition)
	if err != nil {
		return nil, err
	}
	f.several = len(t.Partitions) > 1
	// Tables that decode one topic differently find different records bad, so they need different copies.
	definition := []any{f.source.Layout, f.several, f.source.Placement, format.DecoderRevision, copyRevision}
	if ts := f.source.Timestamp; ts != nil {
		definition = append(definition, f.source.Read[ts.Column], ts.Format)
	}
	if r := f.engine.broker.Metadata.Members().Recovery(t.Partitions[partition].Shard()); r.Count > 0 { // its offsets were given again
		definition = append(definition, r.Term)
	}
	layout, err := json.Marshal(definition)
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
		err = errorf(Unavailable, nil, "this node is stopping, or cannot open its local store of SQL state: see its log, or ask another node")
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
	var refused error
	next, err := l.readRecords(f.source.Topic, partition, from, func(r *record.Record) bool {
		refused = f.apply(c, partition, r)
		return refused == nil
	})
	if refused != nil && !errors.Is(refused, format.ErrNotYet) {
		return refused
	}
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

// apply adds a record to a copy. After format.ErrNotYet the record must be offered again.
func (f *tableFeeder) apply(c *store.Copy, partition int, r *record.Record) error {
	key, tombstone, bad := f.decoder.Decode(r, partition)
	if errors.Is(bad.Err, format.ErrNotYet) {
		return bad.Err
	}
	f.key = append(append(f.key[:0], rowPrefix), key...)
	switch {
	case key == nil:
		f.applySkipped(c, partition, r, bad)
		return nil
	case bad.Err != nil:
		f.value = codec.AppendVarint(codec.AppendVarint(f.value[:0], ^r.Offset), r.Timestamp)
		f.value = append(append(f.value, byte(bad.Reason)), bad.Err.Error()...)
	case tombstone && !f.several:
		c.Apply(int64(r.Offset), f.key, nil)
		return nil
	default:
		f.value = codec.AppendVarint(codec.AppendVarint(f.value[:0], r.Offset), r.Timestamp)
		if !tombstone {
			f.value = appendStoredRecord(f.value, r)
		}
	}
	c.Apply(int64(r.Offset), f.key, f.value)
	return nil
}

// readEntry decodes a value of a partition's copy. The entry aliases the value, and has no key.
func readEntry(value []byte, partition int) (e tableEntry) {
	in := codec.NewReader(value)
	offset := record.Offset(in.Varint(math.MinInt64, math.MaxInt64))
	e.offset, e.bad = max(offset, ^offset), offset < 0
	e.claim = exec.Claim{Time: in.Varint(math.MinInt64, math.MaxInt64), Partition: int64(partition)}
	e.stored = value[len(value)-in.Len():]
	return e
}

func appendStoredRecord(b []byte, r *record.Record) []byte {
	b = codec.AppendBytes(codec.AppendBytes(b, r.Key), r.Value)
	for name, value := range r.Headers.All() {
		b = codec.AppendBytes(codec.AppendBool(codec.AppendBytes(b, name), value != nil), value)
	}
	return b
}

// keyRange is a range of a copy's keys, [from, to).
type keyRange struct{ from, to []byte }

// keyRanges returns the ranges that can have rows which satisfy the query's condition.
func keyRanges(source *plan.Source) (ranges []keyRange) {
	l := source.Lookup
	if l == nil || l.Keys == nil {
		return []keyRange{{[]byte{rowPrefix}, []byte{skippedPrefix}}}
	}
	for _, key := range l.Keys {
		key = append([]byte{rowPrefix}, key...)
		r := keyRange{key, store.PrefixEnd(key)}
		if source.KeyFormat.Window != "" {
			r = keyRange{
				store.AppendTime(slices.Clip(key), l.WindowStart.Min),
				store.PrefixEnd(store.AppendTime(slices.Clip(key), l.WindowStart.Max)),
			}
		}
		ranges = append(ranges, r)
	}
	return ranges
}

// tableRows implements local.Topics with the copies of one table. It numbers the rows in the order of
// their keys, and reports the offset tableEnd after the last.
type tableRows struct {
	logs       *logs
	ranges     []keyRange
	partitions []*tablePartition
	// cursors has one element, for all rows. Only a query that reads ROWPARTITION has one for each
	// partition, because every cursor reads all copies.
	cursors []tableCursor
	builder record.Builder
	record  record.Record
	// skip is called with each bad record that stands where a row would be, or that has no key in the table.
	skip func(exec.Problem)
}

const tableEnd = math.MaxInt64 / 2

// leastScanBytes is the least that a scan reads from one copy, however many partitions there are.
const leastScanBytes = 2 << 10

// tablePartition is the copy of one partition.
type tablePartition struct {
	view task.TableView
	// logStart is the offset below which the topic no longer has records.
	logStart record.Offset
}

// tableCursor is a query's position in the copies.
type tableCursor struct {
	// The next read continues in the range with this number, at the key resume unless that is nil.
	number int
	resume []byte
}

// Partitions implements local.Topics.
func (t *tableRows) Partitions(string) (int, error) { return len(t.cursors), nil }

// Bounds implements local.Topics.
func (*tableRows) Bounds(string, int) (start, end record.Offset, err error) { return 0, tableEnd, nil }

// OffsetAt implements local.Topics.
func (*tableRows) OffsetAt(string, int, int64) (record.Offset, error) { return 0, nil }

// Read implements local.Topics. from must be what the last call has returned.
func (t *tableRows) Read(_ string, partition int, from record.Offset, maxBytes int, visit func([]byte) bool) (record.Offset, error) {
	p, header := &t.cursors[partition], record.Template(record.None)
	header.BaseOffset = from
	t.builder.Reset(header)
	defer func() { t.builder, t.record = record.Builder{}, record.Record{} }() // the memory budget does not count them
	for room := min(maxBytes, batchBytes, t.logs.readLimit); room > 0 && p.number < len(t.ranges); {
		r := t.ranges[p.number]
		if p.resume != nil {
			r.from = p.resume
		}
		entries, resume, err := t.scan(r, max(room/len(t.partitions), leastScanBytes))
		if err != nil {
			return 0, unreadableCopy(err)
		}
		for _, e := range entries {
			room -= len(e.key) + len(e.stored)
			if len(e.stored) > 0 && (len(t.cursors) == 1 || e.claim.Partition == int64(partition)) {
				t.add(&e)
			}
		}
		p.resume = resume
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

func unreadableCopy(err error) error {
	return errorf(Unavailable, nil, "reading this node's copy of the table: %v", err)
}

// tableEntry is the last record of a key in one partition. stored is empty for a tombstone, and has the reason
// and the error of a bad record.
type tableEntry struct {
	key, stored []byte
	claim       exec.Claim
	offset      record.Offset
	bad         bool
}

// scan returns the deciding entry of each of a range's first keys, in order. It reads about share bytes
// from each copy. resume is the key at which the range continues, or nil.
func (t *tableRows) scan(r keyRange, share int) (entries []tableEntry, resume []byte, _ error) {
	var arena types.Arena
	for i, p := range t.partitions {
		room := share
		err := p.view.Scan(r.from, r.to, func(key, value []byte) bool {
			if room <= 0 {
				resume = slices.Clone(key)
				r.to = resume
				return false
			}
			room -= len(key) + len(value) + int(unsafe.Sizeof(tableEntry{}))
			if e := readEntry(value, i); e.offset >= p.logStart {
				e.key, e.stored = arena.Copy(key), arena.Copy(e.stored)
				entries = append(entries, e)
			}
			return true
		})
		if err != nil {
			return nil, nil, err
		}
	}
	entries = slices.DeleteFunc(entries, func(e tableEntry) bool { return resume != nil && bytes.Compare(e.key, resume) >= 0 })
	slices.SortFunc(entries, func(a, b tableEntry) int { return cmp.Or(bytes.Compare(a.key, b.key), b.claim.Compare(a.claim)) })
	return slices.CompactFunc(entries, func(a, b tableEntry) bool { return bytes.Equal(a.key, b.key) }), resume, nil
}

// add adds a stored record to the batch, unless it is bad.
func (t *tableRows) add(e *tableEntry) {
	if e.bad {
		t.skip(exec.Problem{
			Reason:    exec.Counter(e.stored[0]),
			Err:       errors.New(string(e.stored[1:])),
			Partition: int32(e.claim.Partition),
			Offset:    e.offset,
		})
		return
	}
	in, r, n := codec.NewReader(e.stored), &t.record, len(e.stored)
	r.Timestamp = e.claim.Time
	r.Key, r.Value = notNull(in.Bytes(n)), notNull(in.Bytes(n))
	r.Headers.Reset()
	for in.Len() > 0 && in.Err() == nil {
		name, present, value := in.Bytes(n), in.Bool(), notNull(in.Bytes(n))
		if !present {
			value = nil
		}
		r.Headers.Add(string(name), value)
	}
	t.builder.Add(*r)
}

func notNull(b []byte) []byte {
	if b == nil {
		return []byte{}
	}
	return b
}
