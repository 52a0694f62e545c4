package api

import (
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/state/access"
)

func accessKeyRoutes() []endpoint {
	return []endpoint{
		withResult("GET /v1/access-keys", "List access keys, without their secrets", listAccessKeys),
		withBodyAndResult("POST /v1/access-keys", "Create an access key for SQS and Kinesis", createAccessKey),
		plain("DELETE /v1/access-keys/{name}", "Delete an access key", deleteAccessKey),
	}
}

// listAccessKeys lists the access keys, without their secrets.
func listAccessKeys(c *call) ([]apitypes.AccessKey, error) {
	list := []apitypes.AccessKey{}
	for _, k := range c.b.Metadata.AccessKeys() {
		tenant := k.Tenant
		if tenant == "" {
			tenant = metadata.DefaultTenant
		}
		list = append(list, apitypes.AccessKey{ID: k.ID, User: k.User, Tenant: tenant, Created: time.UnixMilli(k.Created).UTC()})
	}
	return list, nil
}

// createAccessKey creates an access key. The response is the only place where its secret is
// shown.
func createAccessKey(c *call, n apitypes.NewAccessKey) (apitypes.NewAccessKey, error) {
	if c.b.Metadata.AccessKey(n.ID) != nil {
		return apitypes.NewAccessKey{}, wrong("there is an access key '%s' already: delete it first", n.ID)
	}
	c.concerns("access key of user '%s'", n.User)
	key := access.AccessKey{ID: n.ID, User: n.User, Tenant: c.tenant, Created: time.Now().UnixMilli()}
	return broker.AwaitValueContext(c.Context(), func(done func(apitypes.NewAccessKey, error)) {
		c.node.CreateAccessKey(key, n.Secret, func(id, secret string, err error) {
			done(apitypes.NewAccessKey{ID: id, User: n.User, Secret: secret}, err)
		})
	})
}

func deleteAccessKey(c *call) error {
	return broker.AwaitContext(c.Context(), func(done func(error)) { c.b.Metadata.DeleteAccessKey(c.name(), done) })
}
