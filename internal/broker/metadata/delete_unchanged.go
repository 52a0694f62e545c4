package metadata

import (
	"bytes"
	"errors"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// DeleteUnchanged is DeleteTopics for one topic whose protocol attributes the caller has checked. It fails with
// ErrChanged if the topic has changed since.
func (x *Metadata) DeleteUnchanged(client shard.Client, seen *shard.Topic, done func(error)) {
	r := x.newRequest(client, 1, false, func(results []TopicResult) {
		if err := results[0].Err; errors.Is(err, topic.ErrStale) {
			done(ErrChanged)
		} else {
			done(err)
		}
	})
	r.deletes = true
	r.change(0, func(c *topic.Catalog) (topic.CatalogCommand, error) {
		t, err := x.lookup(c, TopicRef{UUID: seen.UUID})
		if err != nil {
			return nil, err
		}
		if !bytes.Equal(t.ProtocolAttributes, seen.ProtocolAttributes) {
			return nil, ErrChanged
		}
		cmd, err := x.deletion(client, t)
		if err != nil {
			return nil, err
		}
		if trash, ok := cmd.(*topic.TrashTopic); ok {
			return &topic.DeleteUnchanged{UUID: t.UUID, After: t.Revision, KeepMs: trash.KeepMs}, nil
		}
		return &topic.DeleteUnchanged{UUID: t.UUID, After: t.Revision, Permanent: true}, nil
	})
}
