package shard

import (
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store/mapped"
)

// Observer sees the records that pass through a node, for tracing. Its methods are
// called from many goroutines, including the shards' loops: they must not block, and
// the bytes are valid only until they return.
type Observer interface {
	// Stored is called on the leader for each batch that is committed. The batch's own
	// base offset is meaningless; proposed is the time of its log entry.
	Stored(p *Partition, batch []byte, base record.Offset, proposed record.LogTime)
	// Fetched is called for each whole batch that is sent to a consumer. from is the offset
	// that the consumer requested.
	Fetched(p *Partition, batch []byte, from record.Offset)
	// Delivered is called for each record that is delivered individually to a consumer.
	Delivered(p *Partition, r record.Record, redelivered bool)
}

// NoteFetched reports that the batches of res, read from an offset on, are sent to a
// consumer.
func (p *Partition) NoteFetched(res *Result, from record.Offset) {
	p.fetched.Add(int64(res.Size))
	if o := p.shard.node.Observer; o != nil {
		_ = mapped.Guard(func() error { // sending the batches fails too
			for _, batch := range res.Batches {
				o.Fetched(p, batch, from)
			}
			return nil
		})
	}
}

// NoteDelivered reports that a record is given to a consumer.
func (p *Partition) NoteDelivered(r *record.Record, redelivered bool) {
	if o := p.shard.node.Observer; o != nil {
		o.Delivered(p, *r, redelivered)
	}
}

// Traffic returns the bytes of batches that were appended while this node led the
// partition, and of those reported to NoteFetched, since the node started.
func (p *Partition) Traffic() (written, fetched int64) { return p.written.Load(), p.fetched.Load() }

// ElectionsWon returns how often this node has become the leader of a shard since it started.
func (n *Node) ElectionsWon() int64 { return n.elections.Load() }
