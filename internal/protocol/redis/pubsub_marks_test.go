package redis

import (
	"fmt"
	"testing"

	"github.com/polylog-mq/polylog/internal/state/item"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
)

func TestPublishLeavesAMarkForADisconnectedNode(t *testing.T) {
	nodes := brokertest.RunningCluster(t, nil)
	address, _ := serveOver(t, nodes.Data, nodes.Data)
	c, gateway := dial(t, address), nodes.Gateway.NodeID()
	key := item.Key{Table: "channel marks", Name: fmt.Sprintf("1 %d", uint64(gateway))}
	c.expect(":0", "PUBLISH", "news", "connected")
	if mark, err := nodes.Data.Items.Item(key, true); mark != nil || err != nil {
		t.Errorf("a connected node has the mark %v, %v", mark, err)
	}
	nodes.Data.PubSub.Linked(gateway, false)
	c.expect(":0", "PUBLISH", "news", "disconnected")
	if mark, err := nodes.Data.Items.Item(key, true); mark == nil || err != nil {
		t.Errorf("a disconnected node has no mark: %v", err)
	}
}
