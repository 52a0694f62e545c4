package health

// The codes of the scope Application. The Catalogue explains them.
const (
	QueryFailed             Code = "QUERY_FAILED"
	QuerySuspended          Code = "QUERY_SUSPENDED"
	QueryUnreachable        Code = "QUERY_UNREACHABLE"
	QueryStuck              Code = "QUERY_STUCK"
	QueryHeldBack           Code = "QUERY_HELD_BACK"
	ResultsAtRisk           Code = "RESULTS_AT_RISK"
	ResultsWrong            Code = "RESULTS_WRONG"
	RowsLate                Code = "ROWS_LATE"
	MirrorStopped           Code = "MIRROR_STOPPED"
	MirrorBehind            Code = "MIRROR_BEHIND"
	MirrorIncomplete        Code = "MIRROR_INCOMPLETE"
	ConnectorFailed         Code = "CONNECTOR_FAILED"
	CopyStale               Code = "COPY_STALE"
	ConnectorAtRisk         Code = "CONNECTOR_AT_RISK"
	MessagesLost            Code = "MESSAGES_LOST"
	LinkStopped             Code = "LINK_STOPPED"
	LinkOutdated            Code = "LINK_OUTDATED"
	RedriveStopped          Code = "REDRIVE_STOPPED"
	DenialObstructs         Code = "DENIAL_OBSTRUCTS"
	BatchMalformed          Code = "BATCH_MALFORMED"
	QueueFull               Code = "QUEUE_FULL"
	QueueOverflowing        Code = "QUEUE_OVERFLOWING"
	ReaderBehind            Code = "READER_BEHIND"
	RecordsSkipped          Code = "RECORDS_SKIPPED"
	BacklogDeleted          Code = "BACKLOG_DELETED"
	DeadLettersDropped      Code = "DEAD_LETTERS_DROPPED"
	OrderBroken             Code = "ORDER_BROKEN"
	MultiInterrupted        Code = "MULTI_INTERRUPTED"
	MultiDelayed            Code = "MULTI_DELAYED"
	MultiNotIsolated        Code = "MULTI_NOT_ISOLATED"
	OffsetsReused           Code = "OFFSETS_REUSED"
	DeadLettersParked       Code = "DEAD_LETTERS"
	DeadLettersRefused      Code = "DEAD_LETTERS_REFUSED"
	DeadLetterTargetMissing Code = "DEAD_LETTER_TARGET_MISSING"
	KeyUnroutable           Code = "UNROUTABLE"
)

var applicationCodes = []Entry{
	{
		QueryFailed, on(Query), "queries", Warning, stopped,
		"A persistent query is in ERROR.",
		"Remove the cause that SHOW QUERIES EXTENDED shows, and RESUME the query.",
	},
	{
		QuerySuspended, on(Query), "queries", Warning, stopped,
		"A node has suspended a query to save memory.",
		"Give the node more memory, or lower sql.memory.",
	},
	{
		QueryUnreachable, on(Query), "queries", Warning, stopped,
		"The shards of some tasks do not answer.",
		"Run 'polylog cluster status', and start the nodes that are down.",
	},
	{
		QueryStuck, on(Query), "queries", Warning, stopped,
		"A lagging query has moved in no partition for its limit.",
		"Look at the tasks' errors in SHOW QUERIES EXTENDED.",
	},
	{
		QueryHeldBack, on(Query), "queries", Warning, stopped,
		"A query has waited too long for another query or a connector.",
		"Look at the feeding query in SHOW QUERIES EXTENDED, or at the connector.",
	},
	{
		ResultsAtRisk, on(Query), "queries", Warning, lagging,
		"A query's results may be late or become wrong, as after a wrong clock.",
		"Follow the warning in SHOW QUERIES EXTENDED.",
	},
	{
		ResultsWrong, on(Query), "queries", Warning, loss,
		"A query has missing or wrong results that nobody has accepted. Some causes belong to `flows`.",
		"Look at the counters in SHOW QUERIES EXTENDED. Correct the input or the query, and accept the results with RESUME.",
	},
	{
		RowsLate, on(Query), "queries", Note, risk,
		"A few rows were late for a window or a join.",
		"If they matter, give the query a longer GRACE PERIOD.",
	},
	{
		MirrorStopped, on(Mirror), "mirrors", Warning, stopped,
		"A mirror has an error, a stopped or skipped object, or unstarted jobs after a switch.",
		"Remove the cause that 'polylog mirror describe' shows.",
	},
	{
		MirrorBehind, on(Mirror), "mirrors", Warning, lagging,
		"A mirror's topic, offsets or items are further behind than its limit, or items are refused.",
		"Check the source and the network; 'polylog mirror describe' shows each topic.",
	},
	{
		MirrorIncomplete, on(Mirror), "mirrors", Warning, loss,
		"A copy lacks late writes or tombstones of its source.",
		"Stop the source's producers, and follow 'polylog mirror describe'.",
	},
	{
		ConnectorFailed, on(Connector), "connectors", Warning, stopped,
		"A connector has failed, or a task retries an error.",
		"Remove the cause that 'polylog connector status' shows, and restart the connector.",
	},
	{
		ConnectorAtRisk, on(Connector), "connectors", Warning, risk,
		"A connector has a problem that does not stop it.",
		"Follow 'polylog connector status'.",
	},
	{
		MessagesLost, on(Connector), "connectors", Warning, loss,
		"Records were deleted before a sink read them.",
		"Lengthen the topic's retention, and follow 'polylog connector status'.",
	},
	{
		LinkStopped, on(Shovel), "shovels", Warning, stopped,
		"A shovel that is not paused has failed, or its destination blocks it.",
		"Check the shovel's addresses and logins, and its destination.",
	},
	{
		LinkStopped, on(Upstream), "federation", Warning, stopped,
		"A federation link has failed, is blocked or is refused.",
		"Check the upstream's address and login, and the rights of its author.",
	},
	{
		LinkOutdated, on(Upstream), "federation", Warning, lagging,
		"A federation link waits to apply a change.",
		"Let the link drain its former queue, or restore access to the former upstream.",
	},
	{
		RedriveStopped, on(Queue, Topic), "redrives", Warning, stopped,
		"A redrive is stuck, or one that this node ran has failed in the last 10 minutes.",
		"Repair the destination, and run 'polylog queue redrive' again.",
	},
	{
		DenialObstructs, on(Exchange), "permissions", Warning, risk,
		"A denial on a topic makes SNS refuse every user at an exchange of the same name.",
		"Replace the rule, or review the exchange, as the message says.",
	},
	{
		BatchMalformed, on(Queue, Topic), "queues", Warning, stopped,
		"A reader has met a malformed batch in the last minute.",
		"Delete the batch as the message says, and correct its producer.",
	},
	{
		QueueFull, on(Queue), "queues", Warning, stopped,
		"A queue is at its max length, and refuses or dead-letters messages.",
		"Add consumers, or raise its max length.",
	},
	{
		QueueOverflowing, on(Queue), "queues", Warning, loss,
		"A queue that has had consumers is at its max length, and drops its oldest messages.",
		"Add consumers, or raise its max length. If it is meant to stay full, give it a policy with overflow=drop-head.",
	},
	{
		ReaderBehind, on(Group), "lag", Warning, lagging,
		"A record has waited beyond the limit for a group, or a Redis group has left one unacknowledged or made no progress for that long.",
		"The remedy depends on the cause.",
	},
	{
		RecordsSkipped, on(Group), "lag", Note, risk,
		"A group has started at the end, so older records in its partitions without a commit are not due.",
		"If the group should read them, stop it and run 'polylog group seek'.",
	},
	{
		MessagesLost, on(Group, Stream), "losses", Warning, loss,
		"Retention, a trim or a deletion has passed a group or a Kinesis reader.",
		"Lengthen the retention, or make the reader keep up. Send the lost messages again if they matter.",
	},
	{
		MessagesLost, on(Topic), "losses", Warning, loss,
		"The workers of a topic have missed or dropped messages.",
		"Lengthen the retention, or add workers. If they are retired, run 'polylog queue purge', which keeps the records.",
	},
	{
		MessagesLost, on(Exchange), "losses", Warning, loss,
		"An SNS subscription has dropped messages, because its queue is missing.",
		"Create the queue, or delete the subscription.",
	},
	{
		BacklogDeleted, on(Group), "losses", Warning, lagging,
		"Records that are older than a group were deleted, and the group has not committed yet.",
		"Check that the consumers are not stuck at their first record. Their first commit shows where they started.",
	},
	{
		DeadLettersDropped, on(Queue, Topic, Group), "losses", Warning, loss,
		"Dead letters have reached no target.",
		"If the dead-letter target is still missing, create it, or bind a queue to it.",
	},
	{
		OrderBroken, on(Exchange), "losses", Warning, loss,
		"The queues of a FIFO topic may differ in their order.",
		"Find the queue in the server's log, and check its consumers' results.",
	},
	{
		MultiInterrupted, on(Cluster), "losses", Warning, loss,
		"A Redis `MULTI` may have run only in part.",
		"Check the keys that it wrote.",
	},
	{
		MultiDelayed, on(Cluster), "losses", Warning, risk,
		"A Redis `MULTI` has begun, and has written nothing for 30 s.",
		"Free the disk, memory, stream or shard that the log names.",
	},
	{
		MultiNotIsolated, on(Cluster), "losses", Warning, loss,
		"Redis transactions ran at two nodes that had no connection.",
		"Check the network, and the keys that their clients share.",
	},
	{
		OffsetsReused, on(Node), "losses", Warning, loss,
		"A single node may have started on an older copy of its data.",
		"If so, move the readers of all topics back; see 'polylog manual operate/recovery'.",
	},
	{
		DeadLettersParked, on(Queue, Topic, Group), "dead-letters", Warning, lagging,
		"Failed messages wait, and no consumer or TTL will move them on.",
		"Find out why they failed. Then redrive or purge them.",
	},
	{
		DeadLettersRefused, on(Queue, Topic, Group), "dead-letters", Warning, stopped,
		"Dead letters stay in their source, because no target accepts them.",
		"Make the dead-letter target accept them, or choose another.",
	},
	{
		DeadLetterTargetMissing, on(Queue, Topic), "dead-letters", Warning, stopped,
		"A queue's dead-letter queue or exchange does not exist.",
		"Create it, or correct the queue's dead-letter target.",
	},
	{
		CopyStale, on(Connector), "flows", Warning, risk,
		"A sink's copy may differ from its topic.",
		"Stop the connector, empty the copy, reset the offsets, and resume it.",
	},
	{
		ReaderBehind, on(Queue, Topic, Query, Connector), "flows", Warning, lagging,
		"A message has waited beyond the limit for workers, a query or a sink, or none has succeeded for that long.",
		"The remedy depends on the cause.",
	},
	{
		MessagesLost, on(Queue), "flows", Warning, loss,
		"Unacknowledged messages were dropped; the cause says how.",
		"Add consumers, lengthen the retention, or give the queue a dead-letter target. See 'polylog manual reference/health-losses'.",
	},
	{
		KeyUnroutable, on(Exchange), "flows", Warning, loss,
		"A default or direct exchange has kept dropping one routing key for the limit. Other drops are notes.",
		"Correct the publisher's routing key, or create the queue or binding that it expects. " +
			"The warning ends once the key has a destination, or has not been dropped for the limit.",
	},
}
