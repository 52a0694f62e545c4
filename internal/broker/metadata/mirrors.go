package metadata

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// ChangeMirror changes a mirror topic, and passes done the topic once its shards have applied the change.
// Only mirrors.Mirrors.Open may name the phases Opening and Opened. The topic exists, so the feature
// level is 2. Errors: those of topic.ChangeMirror and shard.Proposer.
func (x *Metadata) ChangeMirror(c *topic.ChangeMirror, done func(*shard.Topic, error)) {
	x.changeMirror(c, done)
}

// CopyDeclaration is like ChangeMirror. Errors: those of topic.CopyDeclaration and shard.Proposer.
func (x *Metadata) CopyDeclaration(c *topic.CopyDeclaration, done func(*shard.Topic, error)) {
	x.changeMirror(c, done)
}

func (x *Metadata) changeMirror(c topic.CatalogCommand, done func(*shard.Topic, error)) {
	r := x.newRequest(shard.NoClient, 1, false, func(results []TopicResult) { done(results[0].Topic, results[0].Err) })
	r.change(0, func(catalog *topic.Catalog) (topic.CatalogCommand, error) { return c, catalog.Check(c) })
}

// Applied returns the index of the last entry of the metadata log that this node has applied.
// AwaitDefinitions makes it current.
func (x *Metadata) Applied() record.Index { return x.machine.Seen() }
