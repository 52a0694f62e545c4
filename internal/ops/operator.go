package ops

import (
	"cmp"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Operator performs operations for one principal in one tenant. Each method is one operation:
// it checks the principal's permission, blocks until the change is committed or its context
// ends, and works at any node of a cluster. KindOf classifies its errors. An Operator is cheap
// to create, and safe for concurrent use.
type Operator struct {
	Who    access.Principal
	Tenant string

	node   Node
	broker *broker.Broker
}

// NewOperator returns an Operator for a node that is serving. An empty tenant means the default
// one. It fails with NotFound if the tenant does not exist.
func NewOperator(n Node, who access.Principal, tenant string) (*Operator, error) {
	o := &Operator{Who: who, Tenant: cmp.Or(tenant, metadata.DefaultTenant), node: n, broker: n.Broker()}
	if !o.broker.Metadata.Tenant(o.Tenant) {
		return nil, Errorf(NotFound, "no vhost '%s'", o.Tenant)
	}
	return o, nil
}

// Node returns the node at which the Operator works.
func (o *Operator) Node() Node { return o.node }
