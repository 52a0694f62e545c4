package brokertest

import (
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// sizedPut returns a write that replaces an item, whatever version it has.
func sizedPut(n *Node, name string, size int) *item.Put {
	put := &item.Put{Key: item.Key{Table: "t", Name: name}, Value: make([]byte, size)}
	if was, _ := n.Items.Item(put.Key, true); was != nil {
		put.Was = was.Version
	}
	return put
}

func (n *Node) putItem(put *item.Put) error {
	return n.Ask(func(done func(error)) { n.Items.PutItem(nil, put, true, func(_ *item.Item, err error) { done(err) }) })
}

func TestItemsAreLimited(t *testing.T) {
	const size = 10_000
	memory := shard.Memory{Limit: 8 * (5*size + size/2)}
	n := Start(t, Options{Broker: func(o *broker.Options) { o.Memory = func() shard.Memory { return memory } }})
	accepted := 0
	for i := range 20 { // all in flight at once
		n.Items.PutItem(nil, sizedPut(n, strconv.Itoa(i), size), true, func(_ *item.Item, err error) {
			if err == nil {
				accepted++
			} else if !errors.Is(err, broker.ErrItemsFull) {
				t.Error(err)
			}
		})
	}
	n.Settle()
	if accepted != 5 {
		t.Fatalf("%d items are accepted, and there is room for 5", accepted)
	}
	used, _ := n.Items.ItemMemory()

	// Restart with more stored items than the limit allows, and with the memory alarm on.
	memory = shard.Memory{Limit: 8 * 2 * size, Low: true}
	n = n.Restart()
	if restored, _ := n.Items.ItemMemory(); restored != used {
		t.Errorf("the items take %d bytes after a restart, %d before", restored, used)
	}
	wantErr(t, "a new item under the alarm", n.putItem(sizedPut(n, "new", 1)), broker.ErrMemoryLow)
	wantErr(t, "a larger value under the alarm", n.putItem(sizedPut(n, "0", size+1)), broker.ErrMemoryLow)
	wantErr(t, "a value of the same size", n.putItem(sizedPut(n, "0", size)), nil)
	wantErr(t, "a smaller value", n.putItem(sizedPut(n, "0", 1)), nil)
	wantErr(t, "a lock", n.Ask(func(done func(error)) {
		n.Items.ForceItem(nil, sizedPut(n, "lock", 0), true, func(_ *item.Item, err error) { done(err) })
	}), nil)
	for _, name := range []string{"1", "2", "3", "4"} {
		if name == "2" {
			memory.Low = false
			n.Advance(time.Second)
			wantErr(t, "a new item above the limit", n.putItem(sizedPut(n, "new", 1)), broker.ErrItemsFull)
		}
		deletion := sizedPut(n, name, 0)
		deletion.Delete = true
		wantErr(t, "a deletion", n.putItem(deletion), nil)
	}
	wantErr(t, "a new item below the limit", n.putItem(sizedPut(n, "new", size)), nil)
}
