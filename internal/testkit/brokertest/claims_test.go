package brokertest

import (
	"errors"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/items"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/item"
)

func TestAWriteWaitsForTheHolderOfAClaim(t *testing.T) {
	n := Start(t, Options{})
	for _, c := range []struct {
		name          string
		outcome, want error
	}{{"created", nil, item.ErrWrongType}, {"refused", broker.ErrPolicy, nil}, {"unknown", shard.UnavailableError(true), item.ErrClaimed}} {
		key, written := item.Key{Table: items.RedisTable, Name: c.name}, errNoAnswer
		var finish func(error)
		n.Items.WithClaim(nil, key, func(done func(error)) { finish = done }, func(error) {})
		n.Settle()
		n.Items.PutItem(nil, &item.Put{Key: key}, true, func(_ *item.Item, err error) { written = err })
		n.Advance(time.Second)
		if !errors.Is(written, errNoAnswer) {
			t.Fatalf("%s: the write answers %v while the claim is held", c.name, written)
		}
		if c.outcome == nil {
			n.MustDeclare(c.name)
		}
		finish(c.outcome)
		n.Advance(10 * time.Second)
		if !errors.Is(written, c.want) {
			t.Errorf("%s: the write answers %v, want %v", c.name, written, c.want)
		}
	}
}
