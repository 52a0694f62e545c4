package brokertest

import (
	"errors"
	"strconv"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// putItems writes count items of a tenant, spread over the shards.
func putItems(t *testing.T, n *Node, tenant string, count int) {
	t.Helper()
	for i := range count {
		put := &item.Put{Key: item.Key{Tenant: tenant, Table: "t", Name: strconv.Itoa(i)}, Value: []byte("v")}
		n.Items.PutItem(nil, put, true, func(_ *item.Item, err error) {
			if err != nil {
				t.Error(err)
			}
		})
	}
	n.Settle()
}

func countItems(n *Node, tenant string) int {
	count, err := n.Items.CountItems(tenant, "t")
	if err != nil {
		n.tb.Fatal(err)
	}
	return count
}

func createTenant(t *testing.T, n *Node, name string) {
	t.Helper()
	err := n.Ask(func(done func(error)) {
		n.Metadata.CreateTenant(nil, name, metadata.TenantInfo{}, func(_ bool, err error) { done(err) })
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestDeletingATenantDeletesItsItems(t *testing.T) {
	const many = 3000 // several batches in each shard
	n := Start(t, Options{})
	createTenant(t, n, "a")
	createTenant(t, n, "b")
	putItems(t, n, "a", many)
	putItems(t, n, "b", 3)
	putItems(t, n, "", 3)
	if got := countItems(n, "a"); got != many {
		t.Fatalf("the tenant has %d items, want %d", got, many)
	}
	if err := n.Ask(func(done func(error)) { n.DeleteTenant(nil, "a", done) }); err != nil {
		t.Fatal(err)
	}
	n = n.Restart()
	if a, b, other := countItems(n, "a"), countItems(n, "b"), countItems(n, ""); a != 0 || b != 3 || other != 3 {
		t.Errorf("the deleted tenant has %d items, the others %d and %d", a, b, other)
	}
}

// TestRefusedDeletionKeepsItems: a refused tenant deletion keeps the tenant's items. The test
// also covers a tenant that does not exist, because an AWS account can have tables before its
// first queue or stream creates its tenant.
func TestRefusedDeletionKeepsItems(t *testing.T) {
	n := Start(t, Options{})
	createTenant(t, n, "protected")
	if err := n.Ask(func(done func(error)) { n.Metadata.ProtectTenant(nil, "protected", true, done) }); err != nil {
		t.Fatal(err)
	}
	for tenant, want := range map[string]error{
		"": broker.ErrDefaultTenant, "/": broker.ErrDefaultTenant, "protected": broker.ErrProtected, "account": broker.ErrUnknownTenant,
	} {
		putItems(t, n, tenant, 3)
		err := n.Ask(func(done func(error)) { n.DeleteTenant(nil, tenant, done) })
		if got := countItems(n, tenant); !errors.Is(err, want) || got != 3 {
			t.Errorf("deleting %q: %v, %d items are left", tenant, err, got)
		}
	}
}
