package api

import (
	"github.com/polylog-mq/polylog/internal/ops/accesscontrol"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func quotaRoutes() []endpoint {
	return []endpoint{
		withResult("GET /v1/quotas", "List the quotas of Kafka clients", listQuotas),
		withBody("POST /v1/quotas", "Set or remove limits of a quota", changeQuota),
		withBody("POST /v1/quotas/remove", "Delete the quota of an entity", deleteQuota),
	}
}

func listQuotas(c *call) ([]apitypes.Quota, error) { return accesscontrol.For(c.ops).Quotas() }

func changeQuota(c *call, change apitypes.QuotaChange) error {
	return accesscontrol.For(c.ops).ChangeQuota(c.Context(), change)
}

func deleteQuota(c *call, entity apitypes.QuotaEntity) error {
	return accesscontrol.For(c.ops).DeleteQuota(c.Context(), entity)
}
