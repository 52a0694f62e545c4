package brokertest

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// The first release stored a limit of 20 for quorum queues without one. A chosen limit of 20 must not be taken for that.
func TestQuorumQueueKeepsAChosenLimitOf20(t *testing.T) {
	n := Start(t, Options{FS: vfs.NewMem()})
	quorum, limited := route.AppendText(nil, "x-queue-type", "quorum"), queues.DefaultQueueSettings()
	limited.DeliveryLimit = 20
	for name, s := range map[string]queues.QueueSettings{"created": limited, "altered": queues.DefaultQueueSettings()} {
		if _, _, err := n.Declare(broker.QueueSpec{Name: name, Durable: true, Arguments: quorum, Settings: s}); err != nil {
			t.Fatal(err)
		}
	}
	change := &metadata.QueueChange{Settings: &limited}
	if err := n.Ask(func(done func(error)) { n.AlterQueue(nil, n.Queue("", "altered"), change, done) }); err != nil {
		t.Fatal(err)
	}
	n = n.Restart()
	n.putPolicy("all", ".", 7)
	n.Settle()
	for _, name := range []string{"created", "altered"} {
		if s := n.Queue("", name).Settings(); s.DeliveryLimit != 20 || s.MaxLength != 7 {
			t.Errorf("%s has the delivery limit %d and the max length %d, want 20 and 7", name, s.DeliveryLimit, s.MaxLength)
		}
	}
	former, err := shard.DeclaredSettings(&route.Queue{Durable: true, Arguments: quorum, Settings: limited.AppendTo(nil)})
	if err != nil || former.DeliveryLimit != lease.CountOnly {
		t.Errorf("the first release's queue has %+v, %v; want no limit", former, err)
	}
}
