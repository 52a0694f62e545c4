package routing

import (
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/unroutable"
)

// Unroutable returns the messages of an exchange or SNS topic that no queue has received. It returns
// nil if there are none, or if the principal may not describe the exchange.
func (o *Operator) Unroutable(exchange string) *apitypes.Unroutable {
	c := o.broker.Metadata.Unroutable(o.Tenant, exchange)
	if c.Messages == [unroutable.Outcomes]int64{} || o.Authorize(access.Describe, access.Exchange, exchange) != nil {
		return nil
	}
	u := &apitypes.Unroutable{
		Dropped: c.Messages[unroutable.Dropped], Returned: c.Messages[unroutable.Returned], Filtered: c.Messages[unroutable.Filtered],
		Undelivered: c.Messages[unroutable.Undelivered], Last: c.Time,
	}
	if o.Authorize(access.Consume, access.Exchange, exchange) == nil { // a routing key is a part of a message
		u.LastKey = c.Key
	}
	return u
}
