package dashboards

import "github.com/polylog-mq/polylog/internal/ops/health"

// The rules of this file need /metrics/per-object.

var consumerRules = []rule{
	{
		name: "PolylogGroupBehind", severity: health.Warning, delay: "5m",
		expr:        `max by (job, vhost, group, topic) (polylog_group_lag_seconds) > 300`,
		summary:     "{{ $labels.group }} is {{ $value | humanizeDuration }} behind on {{ $labels.topic }}.",
		description: "Run 'polylog check lag', which names the cause.",
		codes:       codes{health.ReaderBehind}, subjects: ofGroup, confirmed: true,
	},
	{
		name: "PolylogKinesisReaderBehind", severity: health.Warning, delay: "5m",
		expr:        `max by (job, vhost, stream) (polylog_kinesis_iterator_age_seconds) > 300`,
		summary:     "A Kinesis consumer is {{ $value | humanizeDuration }} behind on {{ $labels.stream }}.",
		description: "It is too slow, or repeats the same records. It misses those that reach the stream's retention period.",
	},
	{
		name: "PolylogGroupNotAcknowledging", severity: health.Warning, delay: "5m",
		expr:        `max by (job, vhost, group, topic) (polylog_group_pending_seconds) > 300`,
		summary:     "{{ $labels.group }} has left an entry of {{ $labels.topic }} unacknowledged for {{ $value | humanizeDuration }}.",
		description: "Run 'polylog group pending', and claim or acknowledge the entries.",
		codes:       codes{health.ReaderBehind}, subjects: ofGroup, confirmed: true,
	},
	{
		name: "PolylogGroupMissedRecords", severity: health.Critical,
		expr:        `sum by (job, vhost, group, topic) (polylog_group_missed_records and polylog_group_missed_age_seconds < 3600) > 0`,
		summary:     "{{ $value }} records of {{ $labels.topic }} were deleted before {{ $labels.group }} had consumed them.",
		description: "Lengthen the retention or add consumers. Delete the group if it is unused.",
		codes:       codes{health.MessagesLost}, subjects: ofGroup, confirmed: true,
	},
	{
		name: "PolylogGroupBacklogDeleted", severity: health.Warning, delay: "5m",
		expr:        `sum by (job, vhost, group, topic) (polylog_group_deleted_backlog_records) > 0`,
		summary:     "{{ $value }} records of {{ $labels.topic }} were deleted before the first commit of {{ $labels.group }}.",
		description: "Its consumers have missed them, unless they start at the end. Check whether they are stuck.",
		codes:       codes{health.BacklogDeleted}, subjects: ofGroup, confirmed: true,
	},
	{
		name: "PolylogQueueFull", severity: health.Warning, delay: "1m",
		expr:        `max by (job, vhost, queue) (polylog_queue_full) > 0`,
		summary:     "The queue {{ $labels.queue }} is full.",
		description: "It refuses new messages or removes old ones; 'polylog check queues' says which. Add consumers, or raise its max length. If it is meant to stay full, give it a policy with overflow=drop-head.",
		codes:       codes{health.QueueFull, health.QueueOverflowing}, subjects: ofQueue, confirmed: true,
	},
	{
		name: "PolylogShovelStopped", severity: health.Warning, delay: "2m",
		expr:        `max by (job, vhost, shovel) (polylog_shovel_stopped) > 0`,
		summary:     "The shovel {{ $labels.shovel }} moves no messages.",
		description: "Run 'polylog check shovels', which names the error.",
		codes:       codes{health.LinkStopped}, subjects: ofShovel,
	},
	{
		name: "PolylogFederationLinkStopped", severity: health.Warning, delay: "2m",
		expr:        `max by (job, vhost, name, upstream) (polylog_federation_link_stopped) > 0`,
		summary:     "{{ $labels.name }} gets no messages from the upstream {{ $labels.upstream }}.",
		description: "Run 'polylog check federation', which names the error.",
		codes:       codes{health.LinkStopped}, subjects: ofUpstream,
	},
	{
		name: "PolylogUnroutableMessages", severity: health.Warning,
		// Not confirmed, because only this rule sees a topic exchange's missing binding.
		expr: `max by (job, vhost, exchange) (increase(polylog_exchange_unroutable_messages_total{outcome=~"dropped|undelivered"}[10m]) > 0 ` +
			`or polylog_exchange_unroutable_messages_total{outcome=~"dropped|undelivered"} > 0 ` +
			`unless last_over_time(polylog_exchange_unroutable_messages_total[1d] offset 10m))`,
		summary:     "The exchange '{{ $labels.exchange }}' drops messages that match no binding, or whose queue is missing.",
		description: "Run 'polylog exchange describe', which shows the last routing key. Add a binding or an alternate exchange.",
		codes:       codes{health.KeyUnroutable}, subjects: ofExchange,
	},
	{
		name: "PolylogQueueBehind", severity: health.Warning, delay: "5m",
		expr:        `max by (job, vhost, queue) (polylog_queue_oldest_message_age_seconds unless polylog_queue_dead_letters) > 900`,
		summary:     "A message has waited in {{ $labels.queue }} for {{ $value | humanizeDuration }}.",
		description: "Run 'polylog check flows', which names the cause.",
		codes:       codes{health.ReaderBehind}, subjects: ofQueue, confirmed: true, late: true,
	},
	{
		name: "PolylogTopicWorkersBehind", severity: health.Warning, delay: "5m",
		expr:        `max by (job, vhost, topic) (polylog_topic_queue_oldest_message_age_seconds and polylog_topic_queue_consumers > 0) > 900`,
		summary:     "A message of {{ $labels.topic }} has waited for its AMQP workers for {{ $value | humanizeDuration }}.",
		description: "Run 'polylog check flows', which names the cause.",
		codes:       codes{health.ReaderBehind}, subjects: ofTopic, confirmed: true, late: true,
	},
	{
		name: "PolylogDeadLettersLost", severity: health.Critical,
		expr: `time() - max by (job, vhost, queue) (polylog_queue_last_undeliverable_timestamp_seconds) < 3600 or time() ` +
			`- max by (job, vhost, group) (polylog_group_last_undeliverable_timestamp_seconds) < 3600`,
		summary:     "{{ $labels.queue }}{{ $labels.group }} has dropped dead letters that had no target.",
		description: "Create and bind the target. With x-dead-letter-strategy=at-least-once they would have waited.",
		codes:       codes{health.DeadLettersDropped}, subjects: ofSource,
	},
	{
		name: "PolylogDeadLettersWaiting", severity: health.Warning, delay: "5m",
		expr:        `max by (job, vhost, queue) (polylog_queue_dead_lettering_messages) > 0`,
		summary:     "{{ $value }} dead letters wait in {{ $labels.queue }}.",
		description: "Their target is missing or refuses them; 'polylog queue describe' says which.",
		codes:       codes{health.DeadLettersRefused}, subjects: ofQueue,
	},
	{
		name: "PolylogDeadLetters", severity: health.Warning, delay: "5m",
		expr:        `max by (job, vhost, queue) (polylog_queue_dead_letters) > 0`,
		summary:     "{{ $value }} messages are ready in the dead-letter queue {{ $labels.queue }}.",
		description: "The console shows why each was dead-lettered, and redrives them.",
		codes:       codes{health.DeadLettersParked}, subjects: ofQueue, confirmed: true,
	},
}

var connectorRules = []rule{
	{
		name: "PolylogConnectorFailed", severity: health.Warning, delay: "1m",
		expr:        `max by (job, vhost, connector) (polylog_connector_state{state="failed"}) > 0`,
		summary:     "The connector {{ $labels.connector }} has stopped with an error.",
		description: "Run 'polylog connector status' for the reason, remove its cause, and run 'polylog connector restart'.",
		codes:       codes{health.ConnectorFailed}, subjects: ofConnector,
	},
	{
		name:     "PolylogConnectorRetrying",
		severity: health.Warning,
		delay:    "10m",
		// Not polylog_connector_retries_total, which leaves out the requests that a sink repeats by itself.
		expr: `max by (job, vhost, connector) (polylog_connector_healthy) == 0 ` +
			`and max by (job, vhost, connector) (polylog_connector_state{state=~"running|unassigned"}) > 0`,
		summary:     "The connector {{ $labels.connector }} has retried an error, or had another problem, for ten minutes.",
		description: "Run 'polylog connector status', which lists its problems.",
		codes:       codes{health.ConnectorFailed, health.ConnectorAtRisk, health.MessagesLost, health.ReaderBehind},
		subjects:    ofConnector,
		confirmed:   true,
	},
	{
		name: "PolylogConnectorBehind", severity: health.Warning, delay: "15m",
		// An S3 sink's lag includes the records that wait for their file to close.
		expr: `(max by (job, vhost, connector) (polylog_connector_lag_records) ` +
			`- max by (job, vhost, connector) (polylog_connector_fact{fact="records_in_open_files"}) ` +
			`or max by (job, vhost, connector) (polylog_connector_lag_records)) > 10000 ` +
			`and max by (job, vhost, connector) (polylog_connector_state{state="running"}) > 0`,
		summary:     "{{ $value }} records wait for the connector {{ $labels.connector }}.",
		description: "Its target is too slow or refuses them. Retention may delete records before a sink has read them.",
		codes:       codes{health.ReaderBehind}, subjects: ofConnector, late: true,
	},
	{
		name: "PolylogConnectorRetainsWAL", severity: health.Warning, delay: "15m",
		expr:        `max by (job, vhost, connector) (polylog_connector_fact{fact="retained_wal_bytes"}) >= 2^30`,
		summary:     "The slot of the connector {{ $labels.connector }} makes PostgreSQL keep {{ $value | humanize1024 }}B of WAL.",
		description: "The database's disk will fill. Let the connector catch up, or drop the slot if it is paused or deleted and no longer needed.",
		codes:       codes{health.ConnectorAtRisk}, subjects: ofConnector,
	},
}

var sqlRules = []rule{
	{
		name: "PolylogQueryFailed", severity: health.Warning, delay: "1m",
		expr:        `max by (job, vhost, query) (polylog_sql_query_state{state="error"}) > 0`,
		summary:     "The SQL query {{ $labels.query }} has stopped with an error.",
		description: "EXPLAIN with the query's id shows the reason. RESUME continues where it stopped.",
		codes:       codes{health.QueryFailed}, subjects: ofQuery,
	},
	{
		name: "PolylogQueryStuck", severity: health.Warning, delay: "5m",
		expr: `max by (job, vhost, query) (polylog_sql_query_lag_records) > 0 ` +
			`and sum by (job, vhost, query) (rate(polylog_sql_query_records_in_total[5m])) == 0 ` +
			`and max by (job, vhost, query) (polylog_sql_query_state{state="running"}) > 0`,
		summary:     "The SQL query {{ $labels.query }} reads none of the {{ $value }} records that wait for it.",
		description: "EXPLAIN with the query's id shows its tasks' problems, such as a sink that refuses records.",
		codes:       codes{health.QueryStuck}, subjects: ofQuery,
	},
	{
		name: "PolylogQueryDropsRecords", severity: health.Warning,
		expr:        `sum by (job, vhost, query, reason) (increase(polylog_sql_query_dropped_total{reason=~"undecodable|bad-timestamp|unwritable|removed"}[10m])) > 0`,
		summary:     "The SQL query {{ $labels.query }} drops records: {{ $labels.reason }}.",
		description: "The stream KSQL_PROCESSING_LOG says which records, and why.",
		codes:       codes{health.ResultsWrong}, subjects: ofQuery,
	},
}

var mirrorRules = []rule{
	{
		name: "PolylogMirrorFailing", severity: health.Warning, delay: "5m",
		expr:        `max by (job, mirror) (polylog_mirror_problems) > 0`,
		summary:     "The mirror {{ $labels.mirror }} has failed, keeps retrying an error, or skips an object.",
		description: "Run 'polylog mirror status', which names the error. Nothing fails over by itself.",
		codes:       codes{health.MirrorStopped}, subjects: ofMirror,
	},
	{
		name: "PolylogMirrorPaused", severity: health.Warning, delay: "1h",
		expr:        `max by (job, mirror) (polylog_mirror_paused) > 0`,
		summary:     "The mirror {{ $labels.mirror }} is paused.",
		description: "Run 'polylog mirror resume' before the source removes records that were not copied.",
	},
	{
		name: "PolylogMirrorTopicStopped", severity: health.Warning, delay: "1m",
		expr:        `max by (job, mirror, vhost, topic) (polylog_mirror_stopped) > 0`,
		summary:     "The mirror {{ $labels.mirror }} no longer copies {{ $labels.topic }}.",
		description: "Its source was truncated, deleted or recreated, or has removed records; 'polylog mirror status' says which.",
		codes:       codes{health.MirrorStopped}, subjects: ofMirror,
	},
	{
		name: "PolylogMirrorBehind", severity: health.Warning, delay: "5m",
		expr: `max by (job, mirror) (polylog_mirror_lag_seconds unless polylog_mirror_stopped == 1) > 300 ` +
			`unless max by (job, mirror) (polylog_mirror_paused) > 0`,
		summary:     "The mirror {{ $labels.mirror }} is {{ $value | humanizeDuration }} behind.",
		description: "A failover would lose that much. Unless this is its first copy, check the link and --max-rate.",
		codes:       codes{health.MirrorBehind}, subjects: ofMirror, confirmed: true,
	},
	{
		name: "PolylogMirrorPositionsOld", severity: health.Warning, delay: "5m",
		expr: `max by (job, mirror) (polylog_mirror_offsets_age_seconds > 300 or polylog_mirror_items_age_seconds > 300) ` +
			`unless max by (job, mirror) (polylog_mirror_paused) > 0`,
		summary:     "The consumers' positions in the mirror {{ $labels.mirror }} are {{ $value | humanizeDuration }} old.",
		description: "After a failover they would repeat that much. Run 'polylog mirror status', which names the topic that they wait for.",
		codes:       codes{health.MirrorBehind}, subjects: ofMirror, confirmed: true,
	},
	{
		name: "PolylogMirrorLateWrites", severity: health.Critical,
		expr:        `max by (job, mirror, vhost, topic) (polylog_mirror_late_records) > 0`,
		summary:     "The source of {{ $labels.topic }} has got {{ $value }} records beyond the switch.",
		description: "Move the producer that still writes there, then run 'polylog mirror diverged'.",
		codes:       codes{health.MirrorIncomplete}, subjects: ofMirror,
	},
	{
		name: "PolylogTrashErasedEarly", severity: health.Warning,
		expr:        `max by (job, reason) (increase(polylog_trash_erased_total{reason=~"disk|limit"}[1h])) > 0`,
		summary:     "Deleted objects were erased before trash.retention was over (reason: {{ $labels.reason }}).",
		description: "Until the disks have room, or the trash has fewer objects, a deletion may not be undone. The log names the objects.",
	},
}
