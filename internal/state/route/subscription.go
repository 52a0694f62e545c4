package route

import (
	"bytes"
	"fmt"
	"iter"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/immutable/btree"
	"github.com/polylog-mq/polylog/internal/record"
)

// An SNS subscription that PutSubscription has stored has an author and can exist without its queue (ADR 62). It then has
// the zero Dest, under which BindingsTo lists all such subscriptions.

// PutSubscription is Subscribe for a binding with an author or, given a Number, replaces that binding.
// Result.Binding is the existing or the new binding. Errors are those of Subscribe and AlterBinding.
type PutSubscription struct {
	Ends
	Author string
	// ByName stores the queue's name instead of its id. The queue need not exist.
	ByName bool
	// Number, unless it is 0, is the binding to replace if its arguments still equal Was.
	Number uint64
	Was    Table
}

func (*PutSubscription) command() {}

// AppendTo implements Command.
func (c *PutSubscription) AppendTo(dst []byte) []byte {
	dst = codec.AppendBool(codec.AppendBytes(c.Ends.appendTo(append(dst, kindPutSubscription)), c.Author), c.ByName)
	return codec.AppendBytes(codec.AppendUvarint(dst, c.Number), c.Was)
}

func (s *State) putSubscription(c *PutSubscription, topics Topics) (Result, error) {
	x, queue := s.snapshot.Exchange(c.Tenant, c.Source), topics.TopicID(c.Tenant, c.Destination)
	switch {
	case x == nil:
		return Result{}, &NotFoundError{"exchange", c.Source, c.Tenant}
	case x.Kind != Fanout || c.ToExchange || c.Destination == "":
		return Result{}, fmt.Errorf("%w: a subscription binds a queue to a fanout exchange", ErrInvalidArgument)
	case queue == 0 && !c.ByName && c.Number != 0: // it was deleted after the command was proposed
		return Result{}, ErrStale
	case queue == 0 && !c.ByName:
		return Result{}, &NotFoundError{"queue", c.Destination, c.Tenant}
	}
	b := &Binding{
		Number:    c.Number,
		Source:    x.ID,
		Dest:      Dest{Topic: queue},
		Key:       c.Key,
		Arguments: c.Arguments,
		Author:    c.Author,
		HasAuthor: true,
	}
	if c.ByName {
		b.Dest, b.Queue = Dest{}, c.Destination
	}
	if err := b.interpret(x.Kind); err != nil {
		return Result{}, err
	}
	if c.Number == 0 {
		if old := FindSubscriptionOf(s.SubscriptionsOf(x.ID, queue, c.Destination), c.Key, c.Arguments); old != nil {
			return Result{Binding: old}, nil
		}
		r, err := s.createBinding(b)
		r.Binding = s.Binding(b.Number)
		return r, err
	}
	switch old := s.Binding(c.Number); {
	case old == nil || old.Source != x.ID:
		return Result{}, ErrUnknownBinding
	case !bytes.Equal(old.Arguments, c.Was):
		return Result{}, ErrStale
	default:
		return Result{Binding: s.replaceBinding(old, b)}, nil
	}
}

// SubscriptionsOf returns an exchange's bindings to a queue: first those to its id, which is 0 if it does not
// exist, then those to its name.
func (s *State) SubscriptionsOf(source ID, queue record.TopicID, name string) (all []*Binding) {
	keep := func(list iter.Seq[*Binding], name string) {
		for b := range list {
			if b.Source == source && b.Queue == name {
				all = append(all, b)
			}
		}
	}
	if byID := s.to[Dest{Topic: queue}]; queue != 0 {
		keep(btree.All(byID), "")
	}
	byName := s.to[Dest{}]
	keep(btree.All(byName), name)
	return all
}

// FindSubscriptionOf is FindSubscription among the bindings of one exchange to one queue, whether they go by its
// id or by its name.
func FindSubscriptionOf(candidates []*Binding, key string, arguments Table) *Binding {
	for i, b := range candidates {
		if i > 0 && b.Dest == candidates[i-1].Dest {
			continue
		}
		want := &Binding{Source: b.Source, Dest: b.Dest, Queue: b.Queue, Key: key, Arguments: arguments}
		if found := FindSubscription(slices.Values(candidates), want); found != nil {
			return found
		}
	}
	return nil
}

// outlivesQueue reports whether a binding was made or changed as an SNS subscription. Other bindings end with their
// queues, as AMQP's clients expect.
func (s *State) outlivesQueue(b *Binding) bool {
	x := s.exchanges[b.Source]
	return x != nil && x.Kind == Fanout && x.Durable && !x.AutoDelete && b.Arguments.SNSAttribute(RawMessageDelivery) != ""
}

// KeepSubscriptions makes the SNS subscriptions of a deleted queue go by its name. Call it before TopicGone.
func (s *State) KeepSubscriptions(id record.TopicID, name string) {
	to := s.to[Dest{Topic: id}]
	for _, old := range slices.Collect(btree.All(to)) {
		if s.outlivesQueue(old) {
			b := *old
			b.Dest, b.Queue = Dest{}, name
			s.replaceBinding(old, &b)
		}
	}
	s.publish()
}

// encodeBindings appends a page of bindings, with its version. Only a page that needs the newer layout has it.
func (s *State) encodeBindings(dst []byte, page uint64) ([]byte, bool) {
	version, list := byte(pageVersion), make([]*Binding, 0, bindingsPerPage)
	for n := page * bindingsPerPage; n < (page+1)*bindingsPerPage; n++ {
		if b := s.bindings[n]; b != nil {
			list = append(list, b)
			if b.HasAuthor || b.Queue != "" {
				version = subscriptionsVersion
			}
		}
	}
	dst = append(dst, version)
	for _, b := range list {
		dst = b.encode(dst)
		if version == subscriptionsVersion {
			dst = codec.AppendBytes(codec.AppendBool(codec.AppendBytes(dst, b.Queue), b.HasAuthor), b.Author)
		}
	}
	return dst, len(list) > 0
}
