package federation

import (
	"context"
	"fmt"

	"github.com/polylog-mq/polylog/internal/bridge/link"
	"github.com/polylog-mq/polylog/internal/broker"
)

// This file makes a link into an SNS topic wait for a full subscriber. A link into a plain exchange keeps retrying, as
// in released versions.

// throttles reports whether the link's sessions use its throttle.
func (m *member) throttles() bool {
	t := m.opts.Broker.SNS.Topic(m.key.vhost, m.key.name)
	return m.key.queue == nil && m.up.ack == link.OnConfirm && t != nil && t.Arguments.SNSAttributes() != nil
}

// subscribersHaveRoom is link.Throttle.HasRoom. It shows a full queue in the link's status.
func (m *member) subscribersHaveRoom(ctx context.Context) bool {
	state, reason := link.Running, ""
	if full := m.fullSubscriber(ctx); full != "" {
		state, reason = link.Blocked, fmt.Sprintf("the subscribed queue %q is full", full)
	}
	if m.Status().Reason != reason {
		m.Report(state, reason)
	}
	return reason == ""
}

// fullSubscriber returns the name of a queue behind the topic that rejects publishes now, or "".
func (m *member) fullSubscriber(ctx context.Context) string {
	routes, _ := m.opts.Broker.Queues.NewRouter(m.key.vhost).Route([]byte(m.key.name), nil, nil) // the publish reports an error
	for _, q := range routes.Queues {
		if !q.Refuses() || broker.AwaitContext(ctx, q.Recount) != nil {
			continue
		}
		s, has := q.Settings(), q.Stats()
		if s != nil && (s.MaxLength >= 0 && has.Ready >= s.MaxLength || s.MaxBytes >= 0 && has.Bytes >= s.MaxBytes) {
			return q.Name()
		}
	}
	return ""
}
