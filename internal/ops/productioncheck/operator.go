package productioncheck

import (
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/ops"
)

// Operator performs the production check. The embedded Operator supplies the principal and the vhost, and decides
// every permission.
type Operator struct {
	*ops.Operator
	node   ops.Node
	broker *broker.Broker
}

// For returns an Operator that acts as o does. It is cheap.
func For(o *ops.Operator) *Operator { return &Operator{o, o.Node(), o.Node().Broker()} }
