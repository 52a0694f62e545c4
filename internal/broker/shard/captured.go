package shard

import "github.com/polylog-mq/polylog/internal/record"

// DerivedEpoch is the producer epoch in the batches that a table's query writes. They have no producer id, so the
// field has no other meaning.
const DerivedEpoch = 0x5154

// IsDerived reports whether a batch has the mark DerivedEpoch. A client can set it too, so it proves nothing about a
// client's write.
func IsDerived(h *record.Header) bool { return !h.HasProducer() && h.ProducerEpoch == DerivedEpoch }

// capturedError is a record.ErrInvalid, which the clients of every protocol take as final.
type capturedError struct{}

func (capturedError) Error() string {
	return "the topic holds a captured SQL table, which only its query writes: change the row in the database"
}

func (capturedError) Unwrap() error { return record.ErrInvalid }

// CaptureRefusal returns an ErrInvalidRecord if the partition belongs to a captured table, and otherwise nil. The table's
// query writes only the rows that differ from its state, so it would never correct another writer's record.
func (p *Partition) CaptureRefusal() error {
	if isCaptured, t := p.shard.node.IsCaptured, p.Topic(); isCaptured != nil && t != nil && isCaptured(t) {
		return capturedError{}
	}
	return nil
}
