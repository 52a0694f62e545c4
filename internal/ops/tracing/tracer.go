package tracing

import (
	"bytes"
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
)

// Options configures the collector and the identity of the exporting node.
type Options struct {
	// Endpoint is the collector's base URL. The path /v1/traces is appended unless the URL
	// already ends with it.
	Endpoint string
	Version  string
	Node     record.NodeID
	Logger   *slog.Logger
}

// Tracer is a broker.Observer. Its methods may be called from any goroutine.
type Tracer struct {
	events   chan *event
	bytes    atomic.Int64 // total size of the batches in the queued events
	dropped  atomic.Int64
	exporter *exporter
}

// event records that one record, or a batch of records, was stored or delivered.
type event struct {
	operation   operation
	partition   *shard.Partition
	start, end  time.Time
	redelivered bool
	// Either e.message or e.batch is set. In a batch, only the records at offsets >= e.from are
	// traced.
	message    message
	batch      []byte
	base, from record.Offset
}

// New returns a tracer. It sends nothing until Run is called.
func New(o Options) *Tracer {
	return &Tracer{events: make(chan *event, maxQueued), exporter: newExporter(o)}
}

// Stored implements broker.Observer.
func (t *Tracer) Stored(p *shard.Partition, batch []byte, base record.Offset, proposed record.LogTime) {
	if _, ok := mayBeTraced(batch); ok {
		t.enqueue(&event{operation: store, partition: p, start: time.UnixMilli(int64(proposed)), batch: batch, base: base})
	}
}

// Fetched implements broker.Observer.
func (t *Tracer) Fetched(p *shard.Partition, batch []byte, from record.Offset) {
	if h, ok := mayBeTraced(batch); ok {
		t.enqueue(&event{operation: deliver, partition: p, batch: batch, base: h.BaseOffset, from: from})
	}
}

// Delivered implements broker.Observer.
func (t *Tracer) Delivered(p *shard.Partition, r record.Record, redelivered bool) {
	if m, ok := traced(&r); ok {
		t.enqueue(&event{operation: deliver, partition: p, message: m, redelivered: redelivered})
	}
}

// mayBeTraced reports whether a batch may contain a traced record, without unpacking the batch.
func mayBeTraced(batch []byte) (record.Header, bool) {
	h, err := record.ParseHeader(batch)
	return h, err == nil && (h.Codec() != record.None || bytes.Contains(batch, []byte(parentHeader)))
}

// enqueue sets an event's end time, copies its batch and queues it. If the queue is full, it
// drops the event.
func (t *Tracer) enqueue(e *event) {
	e.end = time.Now()
	if e.start.IsZero() || e.start.After(e.end) { // log time can be ahead of this clock
		e.start = e.end
	}
	size := int64(len(e.batch))
	if t.bytes.Add(size) <= maxQueuedBytes {
		e.batch = bytes.Clone(e.batch)
		select {
		case t.events <- e:
			return
		default:
		}
	}
	t.bytes.Add(-size)
	t.dropped.Add(1)
}

// Counts returns the number of spans exported, spans that failed to export, and batches and
// deliveries dropped because the queue was full.
func (t *Tracer) Counts() (exported, failed, dropped int64) {
	return t.exporter.exported.Load(), t.exporter.failed.Load(), t.dropped.Load()
}

// Run creates and exports spans until ctx is done, and then tries briefly to export the
// remaining spans.
func (t *Tracer) Run(ctx context.Context) {
	var due <-chan time.Time
	for ctx.Err() == nil {
		select {
		case e := <-t.events:
			t.handle(ctx, e)
			if due == nil {
				due = time.After(exportDelay)
			}
		case <-due:
			due = nil
			t.exporter.flush(ctx)
		case <-ctx.Done():
		}
	}
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastExportTime)
	defer cancel()
	for len(t.events) > 0 && last.Err() == nil {
		t.handle(last, <-t.events)
	}
	t.exporter.flush(last)
}

// handle creates the spans of an event.
func (t *Tracer) handle(ctx context.Context, e *event) {
	t.bytes.Add(-int64(len(e.batch)))
	topic := e.partition.Topic()
	if topic == nil {
		return
	}
	if e.batch == nil {
		t.exporter.add(ctx, newSpan(e, topic, e.message))
		return
	}
	h, _ := record.ParseHeader(e.batch) // mayBeTraced already parsed this header
	// Produce does not validate the records inside a batch, so a batch may be malformed.
	// Records from the malformed one onward get no spans.
	_ = record.Records(e.batch, func(r record.Record) error {
		r.Offset += e.base - h.BaseOffset
		if m, ok := traced(&r); ok && r.Offset >= e.from {
			t.exporter.add(ctx, newSpan(e, topic, m))
		}
		return nil
	})
}
