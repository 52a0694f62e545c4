package api

import (
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/sharegroups"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func shareGroupRoutes() []endpoint {
	return []endpoint{
		withResult("POST /v1/groups/{name}/redrive", "Deliver a share group's dead letters again", redriveGroup),
	}
}

// redriveGroup redelivers a share group's archived records.
func redriveGroup(c *call) (apitypes.Count, error) {
	read, err := broker.AwaitValueContext(c.Context(), func(done func([]sharegroups.Offset, error)) { c.b.ShareGroups.ShareOffsets(c.name(), done) })
	if err != nil {
		return apitypes.Count{}, err
	}
	if len(read) == 0 || c.tenant != metadata.DefaultTenant {
		return apitypes.Count{}, missing("share group", c.name(), c.tenant)
	}
	n, err := broker.AwaitValueContext(c.Context(), func(done func(int64, error)) { c.b.ShareGroups.RedriveShares(c.name(), done) })
	return apitypes.Count{Messages: n}, err
}
