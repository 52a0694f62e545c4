package broker

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// DescribesAll reports whether Authorize allows the principal to describe every topic of a
// tenant, whatever its name. It returns false if each name would have to be checked. It takes
// no lock.
func (b *Broker) DescribesAll(who access.Principal, tenant string) bool {
	if who.Name == "" {
		return b.opts.Policy.Trusts(who)
	}
	return b.Metadata.AccessSnapshot().DescribesAll(who, shard.TenantKey(tenant))
}
