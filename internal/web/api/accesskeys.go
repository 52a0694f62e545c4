package api

import (
	"github.com/polylog-mq/polylog/internal/ops/accesscontrol"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func accessKeyRoutes() []endpoint {
	return []endpoint{
		withResult("GET /v1/access-keys", "List access keys, without their secrets", listAccessKeys),
		withBodyAndResult("POST /v1/access-keys", "Create an access key for SQS and Kinesis", createAccessKey),
		plain("DELETE /v1/access-keys/{name}", "Delete an access key", deleteAccessKey),
	}
}

func listAccessKeys(c *call) ([]apitypes.AccessKey, error) {
	return accesscontrol.For(c.ops).AccessKeys()
}

func createAccessKey(c *call, n apitypes.NewAccessKey) (apitypes.NewAccessKey, error) {
	return accesscontrol.For(c.ops).CreateAccessKey(c.Context(), c.ops.Tenant, n)
}

func deleteAccessKey(c *call) error {
	return accesscontrol.For(c.ops).DeleteAccessKey(c.Context(), c.name())
}
