package ops

import (
	"context"
	"fmt"

	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/record"
)

// StreamConsumer is an AMQP consumer that reads a log without removing its records.
type StreamConsumer struct {
	rabbit.StreamPosition
	// Name identifies the consumer in the cluster, by its connection, channel and tag.
	Name string
}

// StreamConsumers returns the stream consumers of all nodes that answer, by the id of their stream or topic. It checks
// no permissions.
func StreamConsumers(ctx context.Context, n Node) map[record.TopicID][]StreamConsumer {
	all := map[record.TopicID][]StreamConsumer{}
	connections := AMQPConnections(ctx, n)
	for i := range connections {
		c := &connections[i]
		for j := range c.Channels {
			for _, x := range c.Channels[j].Consumers {
				if t := n.Broker().Metadata.TopicOf(c.Vhost, x.Queue); t != nil && x.Stream != nil {
					name := fmt.Sprintf("%s at %s, channel %d, tag %s", c.Client, c.Node, c.Channels[j].Number, x.Tag)
					all[t.ID] = append(all[t.ID], StreamConsumer{*x.Stream, name})
				}
			}
		}
	}
	return all
}
