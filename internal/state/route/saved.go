package route

import (
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/immutable/btree"
	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
)

// A topic in the trash has no bindings. The catalog keeps them in the form of this file, which is described in
// docs/format.

// SaveBindings encodes the bindings to a topic for RestoreBindings, the oldest first, up to maxSavedBytes. It returns
// nil if there are none. With keepsSubscriptions it omits those that KeepSubscriptions keeps.
func (s *State) SaveBindings(id record.TopicID, keepsSubscriptions bool) []byte {
	var list []byte
	var omitted uint
	to := s.to[Dest{Topic: id}]
	for b := range btree.All(to) {
		switch x := s.exchanges[b.Source]; {
		case x == nil: // replicas differ in whether Sweep has removed this binding
		case keepsSubscriptions && s.outlivesQueue(b):
		case len(list) >= maxSavedBytes:
			omitted++
		default:
			list = codec.AppendBytes(codec.AppendUvarint(codec.AppendUvarint(list, b.Number), x.ID), x.Name)
			list = codec.AppendBytes(codec.AppendBytes(list, b.Key), b.Arguments)
		}
	}
	if list == nil {
		return nil
	}
	return append(codec.AppendUvarint(nil, omitted), list...)
}

// Rebinding is the outcome of RestoreBindings.
type Rebinding struct {
	// Restored and Lost count bindings.
	Restored, Lost int
	// Missing names the exchanges that no longer exist, or cannot take their bindings any more, in order.
	Missing []string
}

// RestoreBindings gives a topic the bindings that SaveBindings has encoded. They keep their numbers, which
// identify SNS subscriptions. An exchange that was declared again gets those of its predecessor, unless it is an SNS
// topic, whose new owner has not allowed them. With dryRun nothing changes.
func (s *State) RestoreBindings(tenant string, id record.TopicID, saved []byte, dryRun bool) (r Rebinding) {
	if len(saved) == 0 {
		return r
	}
	in := codec.NewReader(saved)
	r.Lost = int(in.Uvarint(math.MaxInt32))
	for in.Len() > 0 && in.Err() == nil {
		b := &Binding{Number: in.Uvarint(s.lastBinding), Dest: Dest{Topic: id}}
		was, name := ID(in.Uvarint(math.MaxUint64)), readText(&in)
		b.Key, b.Arguments = readText(&in), readTable(&in)
		switch x := s.snapshot.Exchange(tenant, name); {
		case in.Err() != nil, s.roomForBinding() != nil:
			r.Lost++
		case x == nil, x.ID != was && x.Arguments.SNSAttributes() != nil, b.interpret(x.Kind) != nil:
			r.Lost, r.Missing = r.Lost+1, append(r.Missing, name)
		default:
			r.Restored++
			if !dryRun {
				b.Source = x.ID
				page.Touch(s.pages, bindingPage(b.Number))
				s.addBinding(b)
			}
		}
	}
	s.publish()
	slices.Sort(r.Missing)
	r.Missing = slices.Compact(r.Missing)
	return r
}
