package mirror

import (
	"context"
	"fmt"

	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/mirrors"
)

// MeasureDiverged sets the LateRecords of open topics to the number of offsets that NAME.diverged
// would get. That includes the transactions that a failover has aborted, since the source may have
// committed them. It blocks, and changes nothing in either cluster.
func (k *Kind) MeasureDiverged(ctx context.Context, spec *Spec, topics []TopicStatus) error {
	from, err := k.Dial(spec)
	if err != nil {
		return err
	}
	defer from.Close()
	listed, err := broker.AwaitValueContext(ctx, func(done func([]source.Topic, error)) { from.Topics(nil, done) })
	if err != nil {
		return err
	}
	named := byName(listed)
	for i := range topics {
		t := &topics[i]
		if t.LateRecords, err = k.diverged(ctx, from, t.Topic, named[t.sourceName()]); err != nil {
			return fmt.Errorf("topic %q: %w", t.Name, err)
		}
	}
	return nil
}

// diverged measures one topic. A source that has lost the topic has nothing to save.
func (k *Kind) diverged(ctx context.Context, from source.Source, t Topic, at *source.Topic) (int64, error) {
	if at == nil || t.recreated(at) {
		return 0, nil
	}
	if at.Err != nil {
		return 0, at.Err
	}
	all, err := broker.AwaitValueContext(ctx, func(done func([]source.Ends, error)) { from.Ends(at.Partitions, done) })
	if err != nil {
		return 0, err
	}
	e, err := endsOf(all)
	if err != nil {
		return 0, err
	}
	here, err := broker.AwaitValueContext(ctx, func(done func([]mirrors.Position, error)) { k.Broker.Mirrors.Positions(t.Partitions, done) })
	return e.lack(here, stable), err
}
