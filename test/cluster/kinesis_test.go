package cluster

import (
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kinesis"

	"github.com/polylog-mq/polylog/test/streams"
)

// TestKinesisAtAnyNode: writers send each request to a different node, while the stream is
// resharded through each node in turn. Every node must then return each key's records in order.
func TestKinesisAtAnyNode(t *testing.T) {
	t.Parallel()
	var clients []*kinesis.Client
	for _, s := range three(t) {
		clients = append(clients, streams.Client(s))
	}
	streams.Create(t, clients[0], 2)
	load := streams.NewLoad()
	stop := load.Start(t, clients...)
	for i, shards := range []int32{3, 1, 4, 2, 5, 3} {
		streams.Scale(t, clients[i%len(clients)], shards)
		load.Await(t, 10)
	}
	stop()
	for _, c := range clients {
		load.Check(t, c)
	}
}
