package ops

import (
	"context"
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/sharegroups"
)

// refusedLetters returns a finding for each queue and share group whose dead-letter target
// refuses its dead letters. A non-empty name limits the check to the queue or group with that
// name. These findings rank first, because the messages appear in no dead-letter queue.
func refusedLetters(ctx context.Context, b *broker.Broker, name string) ([]finding, error) {
	sources := deadLetterSources(b, name)
	type answer struct {
		found []finding
		err   error
	}
	answers := make(chan answer, len(sources)+1)
	refused := func(source string, waiting int64, reason error) finding {
		return finding{stoppedFlow, math.MaxInt64, fmt.Sprintf("dead letters stay in %s: %d waiting (%v)", source, waiting, reason)}
	}
	for _, q := range sources {
		q.DeadLetterRefusal(func(r queues.Refusal, err error) {
			if err != nil || r.Reason == nil {
				answers <- answer{err: err}
				return
			}
			answers <- answer{found: []finding{refused(fmt.Sprintf("queue %q", q.Name()), r.Waiting, r.Reason)}}
		})
	}
	b.ShareGroups.ShareRefusals(func(all []sharegroups.Refusal, err error) {
		var found []finding
		for _, r := range all {
			if name == "" || name == r.Group {
				found = append(found, refused(fmt.Sprintf("share group %q on %q", r.Group, r.Topic), r.Waiting, r.Reason))
			}
		}
		answers <- answer{found, err}
	})
	var found []finding
	for range cap(answers) {
		select {
		case a := <-answers:
			if a.err != nil {
				return nil, a.err
			}
			found = append(found, a.found...)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return found, nil
}

// deadLetterSources returns the queues, and the partitions consumed as queues, that have a
// dead-letter target. A non-empty name limits the result to the queue or topic with that name.
func deadLetterSources(b *broker.Broker, name string) (all []*queues.Queue) {
	for tenant := range b.Metadata.Tenants() {
		for t := range b.Metadata.TopicsOf(tenant) {
			if name != "" && name != t.Name {
				continue
			}
			for _, q := range b.QueuesOf(tenant, t.Name) {
				if s := q.Settings(); s != nil && s.DeadLetter {
					all = append(all, q)
				}
			}
		}
	}
	return all
}
