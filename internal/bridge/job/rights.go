package job

import (
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Authorize returns nil if a principal has a right, and otherwise an error that wraps access.ErrDenied.
func Authorize(b *broker.Broker, who access.Principal, right Right) error {
	if err := b.Authorize(who, right.Action, right.Resource); err != nil {
		return topicRefusal{err}
	}
	return nil
}

// topicRefusal is a refusal that says "topic" where the broker says "queue". A job reaches every
// topic, queue and stream as a topic, and must not tell a refused user which of them a name is.
type topicRefusal struct{ error }

func (r topicRefusal) Error() string {
	return strings.Replace(r.error.Error(), "access to queue '", "access to topic '", 1)
}

func (r topicRefusal) Unwrap() error { return r.error }
