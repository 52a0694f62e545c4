package sns

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/lib/immutable/btree"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// Each partition knows only its own deduplication keys, so the subscribers of an SNS FIFO topic must
// have one partition. These checks run on the metadata group's loop before a command is proposed. What they miss,
// such as concurrent requests or a route through another exchange, is refused by Notify.

// checkFIFOTarget refuses to bind a topic of several partitions to a FIFO topic.
func checkFIFOTarget(source *route.Exchange, name string, partitions int) error {
	if !source.FIFO {
		return nil
	}
	return CheckFIFOPartitions(source.Name, name, partitions)
}

// CheckFIFOPartitions returns nil if the FIFO topic source can deliver to a target with the given number
// of partitions, and otherwise an error that wraps ErrInvalidArgument. Neither has to exist.
func CheckFIFOPartitions(source, target string, partitions int) error {
	if partitions <= 1 {
		return nil
	}
	return refusedParameter("Endpoint", route.ErrInvalidArgument,
		"%q has several partitions, across which the FIFO topic %q cannot deduplicate; use one partition or a standard topic", target, source)
}

// CheckGrowth implements metadata.SNS. It refuses a subscriber of a FIFO topic.
func (x Hooks) CheckGrowth(t *topic.Topic) error {
	if t == nil {
		return nil
	}
	bindings := x.group.Routes().BindingsTo(route.Dest{Topic: t.ID})
	for b := range btree.All(bindings) {
		if source := x.group.Routes().Snapshot().ExchangeByID(b.Source); source != nil && source.FIFO {
			return fmt.Errorf("%w: %q subscribes to the SNS FIFO topic %q, which cannot deduplicate across partitions or shards; unsubscribe it first",
				topic.ErrInvalidPartitions, t.Name, source.Name)
		}
	}
	return nil
}
