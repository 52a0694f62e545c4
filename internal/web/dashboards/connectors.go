package dashboards

// connector applies the filters of the connectors' dashboard, and is open for one more label.
const connector = `{instance=~"$instance",vhost=~"$vhost",connector=~"$connector"`

func perConnector(title, unit, query string) panel {
	return panel{title, unit, top("max", "vhost, connector", query), "{{connector}} in {{vhost}}"}
}

func connectorFact(name string) string {
	return "polylog_connector_fact" + connector + `,fact="` + name + `"}`
}

// connectorsShouldRun selects the connectors that have not failed and that nobody has paused, stopped or deleted.
const connectorsShouldRun = "polylog_connector_state" + connector + `,state=~"running|unassigned"}`

var connectorsDashboard = dashboard{
	name: "connectors", title: "connectors",
	filters: []filter{instances, {"vhost", "polylog_connector_state"}, {"connector", "polylog_connector_state"}},
	stats: []panel{
		{"Healthy", "none", "sum(polylog_connector_healthy" + connector + "}) or vector(0)", ""},
		{"Retrying, or with another problem", "none", "count(polylog_connector_healthy" + connector + "} == 0 and ignoring (state) " + connectorsShouldRun + ") or vector(0)", ""},
		{"Failed", "none", "sum(polylog_connector_state" + connector + `,state="failed"}) or vector(0)`, ""},
		{"Records waiting", "short", "sum(polylog_connector_lag_records" + connector + "})", ""},
	},
	graphs: []panel{
		perConnector("Lag in records", "short", "polylog_connector_lag_records"+connector+"}"),
		perConnector("Records per second", "short", rate("polylog_connector_records_total"+connector+"}")),
		perConnector("Restarts after a temporary error per second", "short", rate("polylog_connector_retries_total"+connector+"}")),
		perConnector("Records skipped per second", "short", rate("polylog_connector_rejected_total"+connector+"}")),
		perConnector("WAL that the slot retains", "bytes", connectorFact("retained_wal_bytes")),
		perConnector("Time behind PostgreSQL", "ms", connectorFact("lag_milliseconds")),
	},
}
