package redis

import (
	"runtime"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/state/item"
)

// Each transaction is held at the key "at" until the key "k" that it began with has expired.
func TestNoKeyExpiresInsideATransaction(t *testing.T) {
	t.Parallel()
	b, end := openBroker(t, vfs.NewMem())
	t.Cleanup(end)
	x := &interloper{Authorizer: b, key: "at"}
	address, server := serveOver(t, b, x)
	c, other := dial(t, address), dial(t, address)
	for _, step := range []struct{ setup, transaction, want string }{
		{"SET k 7", "SET k 0 EX 1000 NX;EXISTS at;INCR k;PERSIST k", "*4 +OK :0 :1 :1"},
		{"ZADD k 1 old", "ZADD k 1 new;EXISTS at;ZCARD k", "*3 :1 :0 :1"},
		{"XADD k 1-1 a old", "INCR n;XADD k 1-* a new;EXISTS at;XLEN k", "*4 :1 $3 1-0 :0 :1"},
	} {
		c.doAll(strings.Split("DEL k;"+step.setup+";MULTI;"+step.transaction, ";")...)
		stream := b.Metadata.TopicOf("", "k")
		other.expect(":1", "PEXPIRE", "k", "40")
		key := item.Key{Table: itemTable, Name: "k"}
		was, _ := b.Items.Item(key, true)
		x.run.Store(new(func() {
			for was != nil && int64(was.Ends) >= server.opts.Clock.Now().UnixMilli() || stream != nil && !stream.Partitions[0].Deleted() {
				runtime.Gosched()
			}
		}))
		server.transactionTime.Store(int64(maxExpiryMargin))
		if got := c.do("EXEC"); got != step.want {
			t.Errorf("%s: got %q, want %q", step.transaction, got, step.want)
		}
	}
}
