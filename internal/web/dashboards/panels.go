package dashboards

// Selectors that apply the dashboards' filters.
const (
	node     = `{instance=~"$instance"}`
	mirror   = `{instance=~"$instance",mirror=~"$mirror"}`
	topic    = `{instance=~"$instance",topic=~"$topic"}`
	group    = `{instance=~"$instance",topic=~"$topic",group=~"$group"}`
	queue    = `{instance=~"$instance",vhost=~"$vhost",queue=~"$queue"}`
	sqlQuery = `{instance=~"$instance",vhost=~"$vhost",query=~"$query"}`
)

func rate(series string) string { return "rate(" + series + "[$__rate_interval])" }

// top aggregates a query and keeps the 20 largest series, so that graphs stay readable with
// thousands of objects.
func top(aggregate, by, query string) string {
	return "topk(20, " + aggregate + " by (" + by + ") (" + query + "))"
}

func perQueue(title, unit, query string) panel {
	return panel{title, unit, top("sum", "vhost, queue", query), "{{queue}} in {{vhost}}"}
}

func perQuery(title, unit, query string) panel {
	return panel{title, unit, top("sum", "vhost, query", query), "{{query}} in {{vhost}}"}
}

func perGroup(title, unit, aggregate, query string) panel {
	return panel{title, unit, top(aggregate, "group, topic", query), "{{group}} on {{topic}}"}
}

var instances = filter{"instance", "polylog_build_info"}

var all = []dashboard{
	{
		name: "overview", title: "overview", filters: []filter{instances},
		stats: []panel{
			{"Nodes ready", "none", "sum(polylog_ready" + node + ")", ""},
			{"Longest lag", "s", "max(polylog_lag_max_seconds" + node + ")", ""},
			{"Messages in queues", "short", "sum(polylog_queued_messages" + node + ")", ""},
			{"Dead letters", "short", "sum(polylog_dead_letters" + node + ")", ""},
			{"Connections", "short", "sum(polylog_connections" + node + ")", ""},
			{"Fullest disk", "percentunit", "max(1 - polylog_disk_free_bytes" + node + " / polylog_disk_total_bytes)", ""},
		},
		graphs: []panel{
			{"Written to the log", "Bps", rate("polylog_wal_appended_bytes_total" + node), "{{instance}}"},
			{"Read", "Bps", "sum by (from) (" + rate("polylog_read_bytes_total"+node) + ")", "from {{from}}"},
			{"Kafka produce latency, 99th percentile", "s", "histogram_quantile(0.99, " +
				rate(`polylog_kafka_request_duration_seconds_bucket{instance=~"$instance",request="produce"}`) + ")", "{{instance}}"},
			{"Fetched by Kafka consumers", "Bps", "sum by (client_rack) (" + rate("polylog_kafka_fetched_bytes_total"+node) + ")", "{{client_rack}} rack"},
			{"Syncs", "ops", rate("polylog_wal_flushes_total" + node), "{{instance}}"},
			{"Messages in queues", "short", "sum by (state) (polylog_queued_messages" + node + ")", "{{state}}"},
			{"Connections", "short", "sum by (protocol) (polylog_connections" + node + ")", "{{protocol}}"},
			{"Cores in use", "none", rate("process_cpu_seconds_total"+node) + " and polylog_ready", "{{instance}}"},
			{"Memory, without the cache", "bytes", "polylog_memory_used_bytes" + node, "{{instance}}"},
			{"Free disk space", "bytes", "polylog_disk_free_bytes" + node, "{{instance}}"},
			{"Shards led", "none", `polylog_cluster_shards{instance=~"$instance",role="leader"}`, "{{instance}}"},
		},
	},
	{
		name: "streams", title: "topics, streams and groups",
		filters: []filter{instances, {"topic", "polylog_partition_end_offset"}, {"group", "polylog_group_offset"}},
		stats: []panel{
			{"Longest lag", "s", "max(polylog_group_lag_seconds" + group + ")", ""},
			{"Records waiting", "short", "sum(polylog_group_lag_records" + group + ")", ""},
			{"Partitions", "short", "count(polylog_partition_end_offset" + topic + ")", ""},
			{"Retained", "bytes", "sum(polylog_partition_size_bytes" + topic + ")", ""},
		},
		graphs: []panel{
			perGroup("Lag in time", "s", "max", "polylog_group_lag_seconds"+group),
			perGroup("Missed records", "short", "sum", "polylog_group_missed_records"+group),
			perGroup("Lag in records", "short", "sum", "polylog_group_lag_records"+group),
			{"Records written per second", "short", top("sum", "topic", "deriv(polylog_partition_end_offset"+topic+"[$__rate_interval])"), "{{topic}}"},
			perGroup("Records read per second", "short", "sum", "clamp_min(deriv(polylog_group_offset"+group+"[$__rate_interval]), 0)"),
			{"Members", "none", top("sum", "group", `polylog_group_members{instance=~"$instance",group=~"$group"}`), "{{group}}"},
			{"Retained", "bytes", top("sum", "topic", "polylog_partition_size_bytes"+topic), "{{topic}}"},
		},
	},
	{
		name: "queues", title: "queues",
		filters: []filter{instances, {"vhost", "polylog_queue_consumers"}, {"queue", "polylog_queue_consumers"}},
		stats: []panel{
			{"Ready", "short", "sum(polylog_queue_ready_messages" + queue + ")", ""},
			{"Unacknowledged", "short", "sum(polylog_queue_unacked_messages" + queue + ")", ""},
			{"Delayed", "short", "sum(polylog_queue_delayed_messages" + queue + ")", ""},
			{"Dead letters", "short", "sum(polylog_queue_dead_letters" + queue + ") or vector(0)", ""},
		},
		graphs: []panel{
			perQueue("Ready", "short", "polylog_queue_ready_messages"+queue),
			perQueue("Age of the oldest message", "s", "polylog_queue_oldest_message_age_seconds"+queue),
			perQueue("Published per second", "short", rate("polylog_queue_published_total"+queue)),
			perQueue("Settled per second", "short", rate("polylog_queue_settled_total"+queue)),
			perQueue("Redelivered per second", "short", rate("polylog_queue_redelivered_total"+queue)),
			{"Removed per second, by reason", "short", "sum by (reason) (" + rate("polylog_queue_removed_total"+queue) + ")", "{{reason}}"},
			perQueue("Being dead-lettered", "short", "polylog_queue_dead_lettering_messages"+queue),
			perQueue("Dead letters", "short", "polylog_queue_dead_letters"+queue),
			perQueue("Unacknowledged", "short", "polylog_queue_unacked_messages"+queue),
			perQueue("Consumers", "none", "polylog_queue_consumers"+queue),
		},
	},
	connectorsDashboard,
	{
		name: "sql", title: "SQL queries",
		filters: []filter{instances, {"vhost", "polylog_sql_query_state"}, {"query", "polylog_sql_query_state"}},
		stats: []panel{
			{"Running", "none", `max(polylog_sql_queries{instance=~"$instance",state="running"})`, ""},
			{"Failed", "none", `max(polylog_sql_queries{instance=~"$instance",state="error"})`, ""},
			{"Records waiting", "short", "sum(polylog_sql_query_lag_records" + sqlQuery + ")", ""},
			{"Clients' queries", "none", "sum(polylog_sql_client_queries" + node + ")", ""},
		},
		graphs: []panel{
			perQuery("Lag in records", "short", "polylog_sql_query_lag_records"+sqlQuery),
			perQuery("State on disk", "bytes", "polylog_sql_query_state_bytes"+sqlQuery),
			perQuery("Records read per second", "short", rate("polylog_sql_query_records_in_total"+sqlQuery)),
			perQuery("Records written per second", "short", rate("polylog_sql_query_records_out_total"+sqlQuery)),
			{"Rows dropped per second", "short", top("sum", "query, reason", rate("polylog_sql_query_dropped_total"+sqlQuery)+" > 0"), "{{query}}: {{reason}}"},
			perQuery("Failed expressions per second", "short", rate("polylog_sql_query_expression_errors_total"+sqlQuery)),
			{"Share of sql.memory in use", "percentunit", "polylog_sql_memory_bytes" + node + " / polylog_sql_memory_limit_bytes", "{{instance}}"},
			{"Statements per second", "short", rate("polylog_sql_statements_total" + node), "{{instance}}"},
		},
	},
	{
		name: "mirrors", title: "mirrors", filters: []filter{instances, {"mirror", "polylog_mirror_paused"}},
		stats: []panel{
			{"Longest lag", "s", "max(polylog_mirror_lag_seconds" + mirror + ")", ""},
			{"Stopped topics", "none", "sum(polylog_mirror_stopped" + mirror + ")", ""},
			{"Errors", "none", "sum(polylog_mirror_problems" + mirror + ")", ""},
			{"Late records", "short", "sum(polylog_mirror_late_records" + mirror + ")", ""},
		},
		graphs: []panel{
			{"Lag in time", "s", top("max", "mirror, vhost, topic", "polylog_mirror_lag_seconds"+mirror), "{{topic}} of {{mirror}}"},
			{"Lag in records", "short", top("max", "mirror, vhost, topic", "polylog_mirror_lag_records"+mirror), "{{topic}} of {{mirror}}"},
			{"Age of the offsets", "s", top("max", "mirror", "polylog_mirror_offsets_age_seconds"+mirror), "{{mirror}}"},
			{"Age of strings and items", "s", top("max", "mirror", "polylog_mirror_items_age_seconds"+mirror), "{{mirror}}"},
		},
	},
}
