package broker

import (
	"cmp"
	"errors"
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/broker/pubsub"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/item"
)

func (b *Broker) openPubSub() {
	b.PubSub = pubsub.New(pubsub.Options{
		Clock: b.opts.Clock, Logger: b.opts.Logger, Budget: b.opts.Budget,
		Authorize: b.Authorize, AccessVersion: b.Metadata.AccessVersion,
		IsCurrent: func(who access.Principal) bool { return who.Name == "" || b.Metadata.AccessSnapshot().IsCurrent(who) },
		IsRetired: func(id record.NodeID) bool {
			n := b.Metadata.Members().Node(id)
			return n != nil && n.Retired
		},
		Others: b.otherNodes,
		Marks:  channelMarks{b},
	})
}

// channelMarks implements pubsub.Marks with an item for each pair of nodes (docs/format/pubsub.md).
type channelMarks struct{ b *Broker }

func markKey(from, to record.NodeID) item.Key {
	return item.Key{Table: "channel marks", Name: fmt.Sprintf("%d %d", uint64(from), uint64(to))}
}

// decodeMark returns the position in an item, which may be nil.
func decodeMark(i *item.Item) (pubsub.Position, error) {
	if i == nil {
		return pubsub.Position{}, nil
	}
	r := codec.NewReader(i.Value)
	p := pubsub.Position{Incarnation: r.Uvarint(math.MaxUint64), Sequence: r.Uvarint(math.MaxUint64)}
	if err := r.Close(); err != nil {
		return p, fmt.Errorf("decoding the mark of a node's channels: %w", err)
	}
	return p, nil
}

// Read implements pubsub.Marks.
func (m channelMarks) Read(from record.NodeID, done func(pubsub.Position, error)) {
	m.b.Items.FreshItem(markKey(from, m.b.NodeID()), true, func(i *item.Item, failure error) {
		p, err := decodeMark(i)
		done(p, cmp.Or(failure, err))
	})
}

// Raise implements pubsub.Marks.
func (m channelMarks) Raise(to record.NodeID, p pubsub.Position, done func(error)) {
	put := &item.Put{Key: markKey(m.b.NodeID(), to), Value: codec.AppendUvarint(codec.AppendUvarint(nil, p.Incarnation), p.Sequence)}
	m.b.Items.FreshItem(put.Key, true, func(was *item.Item, failure error) {
		old, err := decodeMark(was)
		err = cmp.Or(failure, err)
		if err != nil || !old.Before(p) {
			done(err)
			return
		}
		if was != nil {
			put.Was = was.Version
		}
		m.b.Items.ForceItem(shard.NoClient, put, true, func(_ *item.Item, err error) {
			if errors.Is(err, item.ErrChanged) {
				m.Raise(to, p, done)
				return
			}
			done(err)
		})
	})
}
