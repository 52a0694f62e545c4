package metrics

import (
	"context"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// connectorRow is a connector's status. label and value belong to a series with one more label.
type connectorRow struct {
	*rest.Status
	tenant, label string
	value         int64
}

// writeEachConnector writes the connectors. A connector runs on many nodes, so the controller reports it.
func writeEachConnector(s *scrape) {
	var all, states, facts []connectorRow
	if service := s.node.Connectors(); service != nil && s.broker.Metadata.Controller() == s.broker.NodeID() {
		ctx, cancel := context.WithTimeout(s.request.Context(), ops.HealthCheckTime)
		defer cancel()
		connectors := service.All()
		for i, st := range service.Statuses(ctx, connectors) {
			tenant := route.TenantName(connectors[i].Tenant())
			if st.Connector.State != rest.Deleted {
				all = append(all, connectorRow{Status: &st, tenant: tenant})
			}
			states = append(states, connectorRow{&st, tenant, strings.ToLower(st.Connector.State), 1})
			for _, f := range st.Facts {
				if f.Text == "" {
					facts = append(facts, connectorRow{&st, tenant, f.Name, f.Number})
				}
			}
		}
	}
	labeled := func(name, help, key string, rows []connectorRow) {
		newTable(s, rows, func(r connectorRow) labels { return label("connector", r.Name, "vhost", r.tenant, key, r.label) }).
			ints(gauge, name, help, func(r connectorRow) int64 { return r.value })
	}
	labeled("polylog_connector_state", "1 for a connector's state: running, paused, stopped, failed, unassigned or deleted.", "state", states)
	labeled("polylog_connector_fact", "A number that a connector reports, such as retained_wal_bytes.", "fact", facts)
	labelsOf := func(r connectorRow) labels { return label("connector", r.Name, "vhost", r.tenant) }
	newTable(s, all, labelsOf).ints(gauge, "polylog_connector_healthy",
		"1 if a connector runs and has no problem.", func(r connectorRow) int64 { return int64(truth(r.Healthy)) })

	// The lag is unknown if a task's shard has not answered. The counters would then seem to have been reset.
	t := newTable(s, slices.DeleteFunc(all, func(r connectorRow) bool { return r.Lag == nil }), labelsOf)
	t.ints(gauge, "polylog_connector_lag_records", "Records that a connector has yet to deliver.", func(r connectorRow) int64 {
		return *r.Lag
	})
	t.ints(counter, "polylog_connector_records_total", "Records that a source or a sink has written.", func(r connectorRow) int64 {
		return r.Records
	})
	t.ints(counter, "polylog_connector_rejected_total",
		"Records that a connector has skipped or dead-lettered.", func(r connectorRow) int64 { return r.Rejected })
	t.ints(counter, "polylog_connector_retries_total",
		"Times that a connector's task started again after a temporary error.", func(r connectorRow) int64 { return r.Retries })
	t.ints(counter, "polylog_connector_lost_records_total",
		"Offsets that were deleted before a sink read them.", func(r connectorRow) int64 { return r.Lost })
}
