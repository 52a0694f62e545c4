package broker

import (
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// DeleteTenant deletes a tenant with everything in it, and answers when the shards have
// dropped its queues. Its items are deleted first, so that after a failure the tenant is
// still there to be deleted again. ErrUnknownTenant, ErrDefaultTenant, ErrProtected, ErrMirrored.
func (b *Broker) DeleteTenant(client shard.Client, name string, done func(error)) {
	deleteTenant := then(done, func() {
		// The tenant's clients may have written more items before the tenant was deleted, so
		// delete its items a second time.
		b.Metadata.DeleteTenant(client, name, then(done, func() { b.Items.DeleteItemsOf(name, done) }))
	})
	since := b.node.Clock.Mono()
	b.node.ReadBarrier(record.MetadataShard, then(done, func() {
		if b.node.Abandoned(client, since) {
			done(shard.UnavailableError(false))
			return
		}
		if err := b.Metadata.CopyRefusal(client, &route.DeleteTenant{Name: shard.TenantKey(name)}); err != nil {
			done(err)
			return
		}
		if name == "" || name == metadata.DefaultTenant || !b.Metadata.Tenant(name) || b.Metadata.TenantProtected(name) {
			deleteTenant(nil) // this will be refused, so the items must stay
			return
		}
		b.Items.DeleteItemsOf(name, deleteTenant)
	}))
}

// then returns a callback that calls fail(err) if it receives an error, and next() otherwise.
func then(fail func(error), next func()) func(error) {
	return func(err error) {
		if err != nil {
			fail(err)
			return
		}
		next()
	}
}
