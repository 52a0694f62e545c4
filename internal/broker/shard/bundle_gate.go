package shard

import (
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// gatedBundle is the leader's decision on a bundle that appends to partitions with a Gate. Its
// methods may be called on a nil pointer, which stands for a command that no Gate applies to.
type gatedBundle struct {
	appends []gatedAppend
	// refused means that a queue is full. Otherwise the gates count the appends as in flight.
	refused bool
}

// gatedAppend is one append of a gatedBundle.
type gatedAppend struct {
	gate           Gate
	batch          []byte
	records, bytes int64
	refused        bool
}

// gateBundle passes a proposal through the gates if it is a bundle, just before it is encoded.
func (s *Shard) gateBundle(p Encodable) {
	switch p := p.(type) {
	case *bulkCommand:
		s.gateBundle(&p.Command)
	case *Command:
		if p.kind == KindBundle {
			p.gated.release()
			p.gated = s.askGates(p.body)
		}
	case *sequencedCommand:
		if p.kind == KindBundle && p.refusal == accepted {
			p.gated.release()
			p.gated = s.askGates(p.body)
		}
	}
}

// askGates decides on a bundle. Like a batch, it is accepted or refused whole. The result is nil
// if no gate is concerned.
func (s *Shard) askGates(body []byte) *gatedBundle {
	var b gatedBundle
	parts, err := OpenBody(body)
	for err == nil && parts.More() {
		var kind Kind
		var part []byte
		if kind, part, err = parts.Next(); err != nil {
			break
		}
		if kind != KindAppend {
			s.askGateOfComponent(&b, kind, part)
			continue
		}
		if a, ok := s.readGatedAppend(part); ok {
			b.appends, b.refused = append(b.appends, a), b.refused || a.refused
			a.gate.AddInFlight(a.records, a.bytes) // it counts against the bundle's later appends
		}
	}
	if len(b.appends) == 0 && !b.refused {
		return nil
	}
	if b.refused {
		b.subtractInFlight()
	}
	return &b
}

// readGatedAppend decodes an append of a bundle, and reports whether its target has a gate.
func (s *Shard) readGatedAppend(part []byte) (gatedAppend, bool) {
	targets, _, conds, batch, err := splitAppend(part)
	if err != nil || targets.len() == 0 {
		return gatedAppend{}, false
	}
	p := s.parts[targets.at(0).Partition]
	h, err := record.ParseHeader(batch)
	if err != nil || p == nil || p.gate == nil {
		return gatedAppend{}, false
	}
	r := codec.NewReader(conds)
	_, bytes := readConditions(&r)
	records := int64(h.LastOffsetDelta) + 1
	return gatedAppend{p.gate, batch, records, bytes, p.gate.Refuses(records, bytes)}, true
}

func (b *gatedBundle) isRefused() bool { return b != nil && b.refused }

// subtractInFlight subtracts the appends from the gates' counts.
func (b *gatedBundle) subtractInFlight() {
	for _, a := range b.appends {
		a.gate.AddInFlight(-a.records, -a.bytes)
	}
}

// release undoes the in-flight counts. Further calls do nothing.
func (b *gatedBundle) release() {
	if b == nil {
		return
	}
	if !b.refused {
		b.subtractInFlight()
	}
	b.appends = nil
}

// finish reports the outcome of the bundle's proposal to the gates.
func (b *gatedBundle) finish(err error) {
	if b.isRefused() && err == nil {
		for _, a := range b.appends {
			if a.refused {
				a.gate.Rejected(a.batch)
			}
		}
	}
	b.release()
}
