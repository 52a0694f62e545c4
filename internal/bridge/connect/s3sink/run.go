package s3sink

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/lib/fault/envfault"
)

var errTombstone = errors.New("the record is a tombstone: set behavior.on.null.values to ignore, to leave those out")

// run is one run of a task.
type run struct {
	*connector
	task       plugin.SinkTask
	partitions []plugin.Partition
	// batches has the open batch of each partition, or nil.
	batches []*batch
	// checked and recheck are by partition too, and listings by a topic's directory; see overlap.go. listingsExpire is
	// a monotonic time.
	checked        []checked
	recheck        []bool
	listings       map[string][]lastFile
	listingsExpire time.Duration
	// uploads is by a topic's directory; see own_files.go.
	uploads map[string]*ownFiles
	// skipped marks the partitions that have moved past an earlier upload since the last poll. Their remaining
	// records of that poll are read again.
	skipped []bool
	// resumed counts the batches of an earlier run. Until they are uploaded, the bucket is not known to work.
	resumed int
	// files, spooled and buffered are the count of open files, their bytes, and at least those in memory.
	files             int
	spooled, buffered int64
	// reserved is the part of buffered that is in the memory budget.
	reserved int64
	// now is the time of the last poll, in Unix milliseconds.
	now    int64
	tables tables
	// next describes the record that is being added.
	next struct {
		directory, value []byte
		table            table
		time             int64
	}
	shownAt time.Duration
}

// RunSink implements plugin.Sink.
func (c *connector) RunSink(ctx context.Context, task plugin.SinkTask) (err error) {
	if err := c.bucket.Check(ctx, c.layout.Root); err != nil {
		return retried(err)
	}
	r := &run{
		connector:  c,
		task:       task,
		partitions: task.Partitions(),
		tables:     tables{},
		listings:   map[string][]lastFile{},
		uploads:    map[string]*ownFiles{},
	}
	r.batches, r.checked = make([]*batch, len(r.partitions)), make([]checked, len(r.partitions))
	r.skipped, r.recheck, r.listingsExpire = make([]bool, len(r.partitions)), make([]bool, len(r.partitions)), task.Mono()+listingTime
	defer r.discard()
	for i := range r.partitions {
		if r.batches[i], r.checked[i], err = resume(&r.partitions[i]); err != nil {
			return err
		} else if r.batches[i] != nil {
			r.resumed++
		}
	}
	if r.resumed == 0 {
		task.Report(nil)
	}
	for err == nil {
		err = r.step(ctx)
	}
	return err
}

func (r *run) step(ctx context.Context) error {
	records, err := r.task.Poll(ctx, pollRecords, pollWait)
	if err != nil {
		return err
	}
	clear(r.skipped)
	r.now = r.task.Now().UnixMilli()
	// A clock that has gone back must not keep files open until it has caught up.
	if err := r.closeAll(ctx, func(_ int, b *batch) bool { return b.closes != 0 && (r.now >= b.closes || r.now < b.Clock) }); err != nil {
		return err
	}
	for i := range records {
		if err := r.add(ctx, &records[i]); err != nil {
			return err
		}
	}
	if err := r.closeAll(ctx, func(input int, b *batch) bool { return b.committed && r.task.Polled(input) >= b.End }); err != nil {
		return err
	}
	var waiting int64
	for input, b := range r.batches {
		if b == nil {
			r.task.Advance(input, r.task.Polled(input))
		} else {
			waiting += b.records
		}
	}
	if now := r.task.Mono(); now-r.shownAt >= pollWait {
		r.task.Show(plugin.Fact{Name: "records_in_open_files", Number: waiting})
		r.shownAt = now
	}
	return r.reserve() // an idle task too must give way when memory becomes scarce
}

// add puts a record in its file, and closes the batches that are then complete.
func (r *run) add(ctx context.Context, rec *plugin.SinkRecord) error {
	input, offset := rec.Input, int64(rec.Raw.Offset)
	if b := r.batches[input]; b != nil && b.committed && offset >= b.End {
		if err := r.close(ctx, input); err != nil {
			return err
		}
	}
	if r.skipped[input] || rec.Value.Value.IsNull() && r.skipTombstones {
		return nil
	}
	b := r.batches[input]
	if b == nil {
		b = r.newBatch()
	}
	if err := r.describe(rec, b); err != nil {
		return r.task.Reject(rec, err)
	}
	f := b.byID[fileID(r.next.directory, r.next.table)]
	if r.excludesNext(b, f) {
		if err := r.close(ctx, input); err != nil {
			return err
		}
		return r.add(ctx, rec)
	}
	if f == nil {
		if key := b.Layout.key(string(r.next.directory), &r.partitions[input], math.MaxInt64); len(key) > maxKeyBytes {
			return r.task.Reject(rec, fmt.Errorf("the name of the record's file has more than %d bytes", maxKeyBytes))
		}
		if len(b.files) == 0 {
			r.batches[input], b.firstTime = b, r.next.time
		}
		var err error
		if f, err = b.open(&r.partitions[input], r.next.directory, r.next.table, offset, r.spoolDir); err != nil {
			return err
		}
		r.files++
	}
	size := int64(len(r.next.value))
	f.spool.append(r.next.value)
	if envfault.On(envfault.DoubleRow) && offset == 1 && r.partitions[input].Number == 0 {
		f.spool.append(r.next.value)
	}
	f.records, b.records = f.records+1, b.records+1
	if !rec.Legacy { // no legacy record follows one that is not
		b.last = rec.Fingerprint()
	}
	b.End, b.bytes, r.spooled, r.buffered = max(b.End, offset+1), b.bytes+size, r.spooled+size, r.buffered+size
	if f.records >= r.flushSize && !b.committed {
		return r.close(ctx, input)
	}
	return r.keepLimits(ctx)
}

func (r *run) newBatch() *batch {
	b := &batch{intent: intent{Clock: r.now, Layout: r.layout}, byID: map[uint64]*file{}}
	closeIn := func(millis int64) {
		if millis > 0 && (b.closes == 0 || r.now+millis < b.closes) {
			b.closes = r.now + millis
		}
	}
	if every := r.schedule.Milliseconds(); every > 0 {
		now := time.UnixMilli(r.now).In(r.layout.zone)
		midnight := time.Date(now.Year(), now.Month(), now.Day(), 0, 0, 0, 0, r.layout.zone)
		closeIn(every - now.Sub(midnight).Milliseconds()%every)
	}
	if r.layout.TimeOf == timeOfClock {
		closeIn(r.span.Milliseconds())
		if r.layout.Pattern != "" {
			_, left := r.layout.periodStart(r.now)
			closeIn(left)
		}
	}
	return b
}

// describe sets r.next for a record in the given batch. Its error is the record's fault.
func (r *run) describe(rec *plugin.SinkRecord, b *batch) (err error) {
	if rec.Value.Value.IsNull() {
		return errTombstone
	}
	next, l := &r.next, b.Layout
	if l.Pattern != "" || r.span > 0 && !b.committed {
		if next.time, err = l.timeOf(rec, b.Clock); err != nil {
			return err
		}
	}
	if next.directory, err = l.appendDirectory(next.directory[:0], rec, r.partitions[rec.Input].Number, next.time); err != nil {
		return err
	}
	next.value, next.table, err = l.Format.appendValue(next.value[:0], rec.Value, r.tables)
	return err
}

// excludesNext reports whether r.next must begin a new batch. f is its file, or nil if that is not open.
func (r *run) excludesNext(b *batch, f *file) bool {
	if b.committed || len(b.files) == 0 {
		return false
	}
	return r.span > 0 && r.next.time-b.firstTime >= r.span.Milliseconds() ||
		f == nil && (len(b.files) == maxBatchFiles || r.next.table.columns != b.files[0].table.columns)
}

// keepLimits moves the files to disk, or closes the largest batch, if the task holds too much.
func (r *run) keepLimits(ctx context.Context) error {
	if tooMany := r.files >= maxTaskFiles; tooMany || r.spooled >= maxSpoolBytes {
		largest, most := -1, int64(0)
		for input, b := range r.batches {
			if b == nil || b.committed {
				continue
			}
			size := b.bytes
			if tooMany {
				size = int64(len(b.files))
			}
			if size > most {
				largest, most = input, size
			}
		}
		if largest >= 0 {
			return r.close(ctx, largest)
		}
	}
	if r.buffered < r.reserved+unreservedBytes {
		return nil
	}
	return r.reserve()
}

// reserve charges the files in memory to the node's budget, or else moves them to disk.
func (r *run) reserve() error {
	if r.buffered < maxBufferedBytes && r.task.Reserve(int(r.buffered)) {
		r.reserved = r.buffered
		return nil
	}
	r.task.Reserve(0)
	r.reserved = 0
	if r.buffered < unreservedBytes {
		return nil
	}
	r.buffered = 0
	return r.eachFile(func(f *file) error { return plugin.Temporary(f.spool.spill()) })
}

func (r *run) closeAll(ctx context.Context, due func(input int, b *batch) bool) error {
	for input, b := range r.batches {
		if b != nil && due(input, b) {
			if err := r.close(ctx, input); err != nil {
				return err
			}
		}
	}
	return nil
}

// close uploads a partition's batch and moves the position past it.
func (r *run) close(ctx context.Context, input int) error {
	b := r.batches[input]
	if !b.committed {
		b.Evidence = plugin.Position{Offset: b.End, Last: b.last}.Evidence()
	}
	own := b.tag(r.task.ID().Connector, &r.partitions[input])
	if !b.committed && !fault.On(fault.UploadBeforeIntent) {
		if uploaded, err := r.checkOverlap(ctx, input, own); err != nil {
			return err
		} else if uploaded > 0 {
			r.skipTo(input, uploaded)
			return nil
		}
		r.noteUpload(input, b, own)
		r.store(input, &b.intent)
		if err := r.task.Commit(ctx); err != nil {
			return err
		}
	}
	for _, f := range b.files {
		if err := b.upload(ctx, r.task, r.bucket, own.String(), f); err != nil {
			return err
		}
	}
	r.task.Advance(input, b.End)
	r.store(input, nil)
	r.drop(input)
	if b.committed {
		r.resumed--
		if r.resumed == 0 {
			r.task.Report(nil)
		}
	}
	return nil
}

// skipTo gives up a partition's batch, and continues at the end of an upload that the bucket already has.
func (r *run) skipTo(input int, end int64) {
	r.drop(input)
	r.skipped[input] = true
	r.task.SeekTo(input, end)
	r.task.Advance(input, end)
}

// drop frees a partition's batch.
func (r *run) drop(input int) {
	b := r.batches[input]
	for _, f := range b.files {
		r.buffered -= int64(len(f.spool.buffer))
	}
	b.discard()
	r.batches[input], r.files, r.spooled = nil, r.files-len(b.files), r.spooled-b.bytes
}

// store replaces a partition's state. The intent may be nil.
func (r *run) store(input int, in *intent) {
	text, _ := json.Marshal(state{in, r.checked[input]}) // it has only strings and numbers
	r.task.Store(input, text)
}

func (r *run) eachFile(do func(*file) error) error {
	for _, b := range r.batches {
		if b == nil {
			continue
		}
		for _, f := range b.files {
			if err := do(f); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *run) discard() {
	for _, b := range r.batches {
		if b != nil {
			b.discard()
		}
	}
}
