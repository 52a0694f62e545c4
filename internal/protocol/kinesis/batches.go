package kinesis

import (
	"errors"
	"sync"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// put holds the records of one request while they are appended. It is pooled.
type put struct {
	// outcomes are in the order of the request.
	outcomes []outcome
	// p.batches[:p.used] are the batches of the current attempt. p.filling maps each shard to
	// its newest batch.
	batches []*batch
	used    int
	filling map[int32]*batch
	pending sync.WaitGroup
}

// outcome is the result of putting one record.
type outcome struct {
	sequence sequence
	err      error
	decided  bool
}

// batch is records of one request for one shard.
type batch struct {
	shard.Append
	builder record.Builder
	shard   *topic.KinesisShard
	entries []int // indexes of the records in the request
}

// batchLimit returns the size of the largest batch that the topic takes.
func (s *stream) batchLimit() int {
	return int(min(s.Settings.MaxMessageBytes, s.Settings.SegmentBytes))
}

// put appends records, and returns when each is durable or has failed. Records interrupted by a
// reshard go to the new shards, in order. The result must be released.
func (r *request) put(entries []entry) *put {
	r.Broker.AwaitAccepting(r.Context)
	p := r.puts.Get().(*put)
	p.outcomes = append(p.outcomes[:0], make([]outcome, len(entries))...)
	for {
		if r.stream.Writable() { // check once, before packing: a change between two batches would reorder records
			r.pack(p, entries)
			r.send(p)
			if p.collect() {
				return p
			}
		}
		if err := r.retry(broker.ErrResharded); err != nil {
			for i := range p.outcomes {
				if o := &p.outcomes[i]; !o.decided {
					o.err = err
				}
			}
			return p
		}
	}
}

func (s *service) release(p *put) { s.puts.Put(p) }

// pack groups the records that have no outcome yet into batches. In a stream that validates
// schemas or has a length limit, each record gets its own batch, so that it fails alone.
func (r *request) pack(p *put, entries []entry) {
	p.used = 0
	clear(p.filling)
	now, limit, throttle := r.now(), r.stream.batchLimit(), r.stream.throttle
	for i := range entries {
		if p.outcomes[i].decided {
			continue
		}
		e := &entries[i]
		s := r.shardFor(e)
		if throttle != nil && !throttle.put(r.Clock.Mono(), s.Number, e.size()) {
			p.outcomes[i] = outcome{err: r.rateExceeded(s.Number), decided: true}
			continue
		}
		b := p.filling[s.Number]
		if b == nil || r.stream.Validation != nil || r.stream.Partitions[s.Partition].Limited() || b.builder.Size()+e.size()+batchSlack > limit {
			b = p.begin(s)
		}
		b.builder.Add(record.Record{Timestamp: now, Key: e.Key, Value: e.Data})
		b.entries = append(b.entries, i)
	}
}

func (r *request) shardFor(e *entry) *topic.KinesisShard {
	switch l := r.stream.Lineage(); {
	case len(l.Open) == 1:
		return l.Open[0]
	case r.stream.attributes.Auto:
		return l.Open[r.stream.turn.Add(1)%uint64(len(l.Open))]
	case e.HashKey != nil:
		k, _ := parseHashKey(e.HashKey) // validated by admit
		return l.Owner(k)
	default:
		return r.stream.KinesisShardOf(e.Key)
	}
}

// begin returns an empty batch for a shard.
func (p *put) begin(s *topic.KinesisShard) *batch {
	if p.used == len(p.batches) {
		p.batches = append(p.batches, &batch{Append: shard.Append{Schemas: shard.CurrentSchemas, Done: func(*shard.Append) { p.pending.Done() }}})
	}
	b := p.batches[p.used]
	p.used++
	b.shard, b.entries, p.filling[s.Number] = s, b.entries[:0], b
	b.builder.Reset(record.Template(record.None))
	return b
}

// send appends the batches, and waits for their answers.
func (r *request) send(p *put) {
	for _, b := range p.batches[:p.used] {
		b.Batch, b.Err = b.builder.Batch()
		if b.Err == nil {
			p.pending.Add(1)
			b.Client = r.Call
			r.stream.AppendTo(b.shard, &b.Append)
		}
	}
	r.Broker.Help() // run the broker's loop on this goroutine, which would only wait otherwise
	p.pending.Wait()
}

// collect records the results of the batches, and reports whether every record has a final
// outcome.
func (p *put) collect() (all bool) {
	all = true
	for _, b := range p.batches[:p.used] {
		if errors.Is(b.Err, broker.ErrResharded) || errors.Is(b.Err, broker.ErrUnknownPartition) {
			all = false
			continue
		}
		for n, i := range b.entries {
			p.outcomes[i] = outcome{sequenceAt(b.shard, b.Base+record.Offset(n)+1, b.ID.Time), b.Err, true}
		}
		if b.Err != nil || len(b.Batch) > keptBatch { // drop the buffer: after an unknown outcome the log may still read it
			b.builder, b.Batch = record.Builder{}, nil
		}
	}
	return all
}
