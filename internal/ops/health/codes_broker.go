package health

// The codes of the scope Broker. The Catalogue explains them.
const (
	NotReady              Code = "NOT_READY"
	Unknown               Code = "UNKNOWN"
	NotFound              Code = "NOT_FOUND"
	DiskFailed            Code = "DISK_FAILED"
	DiskFull              Code = "DISK_FULL"
	DataUnreadable        Code = "DATA_UNREADABLE"
	DataDamaged           Code = "DATA_DAMAGED"
	DiskLow               Code = "DISK_LOW"
	MemoryFull            Code = "MEMORY_FULL"
	JobsSuspended         Code = "JOBS_SUSPENDED"
	BudgetExhausted       Code = "BUDGET_EXHAUSTED"
	ItemsNearLimit        Code = "ITEMS_NEAR_LIMIT"
	ClusterUnavailable    Code = "CLUSTER_UNAVAILABLE"
	ClusterDegraded       Code = "CLUSTER_DEGRADED"
	ClusterAtRisk         Code = "CLUSTER_AT_RISK"
	ClusterCopying        Code = "CLUSTER_COPYING"
	NodeLowOnMemory       Code = "NODE_LOW_ON_MEMORY"
	NodeDiskHung          Code = "NODE_DISK_HUNG"
	NodeLeftBehind        Code = "NODE_LEFT_BEHIND"
	NodeLinkPoor          Code = "NODE_LINK_POOR"
	NodeCrashLoop         Code = "NODE_CRASH_LOOP"
	ShardsUnderReplicated Code = "SHARDS_UNDER_REPLICATED"
	MoveBlocked           Code = "MOVE_BLOCKED"
	RecordsMissing        Code = "RECORDS_MISSING"
	TimeUnknown           Code = "TIME_UNKNOWN"
	LogTimeAhead          Code = "LOG_TIME_AHEAD"
	TimeDisputed          Code = "TIME_DISPUTED"
	RetentionHeld         Code = "RETENTION_HELD"
	ClockWrong            Code = "CLOCK_WRONG"
	BucketFailing         Code = "BUCKET_FAILING"
	BucketStallsReaders   Code = "BUCKET_STALLS_READERS"
	BucketChangePending   Code = "BUCKET_CHANGE_PENDING"
	TimelineShared        Code = "TIMELINE_SHARED"
	TierDamaged           Code = "TIER_DAMAGED"
	BackupFailing         Code = "BACKUP_FAILING"
	BackupBehind          Code = "BACKUP_BEHIND"
	BackupUnencrypted     Code = "BACKUP_UNENCRYPTED"
	BackupDamaged         Code = "BACKUP_DAMAGED"
	ClusterPaused         Code = "CLUSTER_PAUSED"
	CertificateExpired    Code = "CERTIFICATE_EXPIRED"
	CertificateExpiring   Code = "CERTIFICATE_EXPIRING"
	LogBlocked            Code = "LOG_BLOCKED"
	RegistryNearLimit     Code = "REGISTRY_NEAR_LIMIT"
)

var brokerCodes = []Entry{
	{
		NotReady, on(Check), "", Critical, risk,
		"The server is starting, is stopping, has failed, or sheds its clients.",
		"Wait if it is starting. Otherwise read its log, and run 'polylog cluster status' at another node.",
	},
	{
		Unknown, on(Check), "", Warning, risk,
		"A check cannot get its facts, usually because a shard has no leader.",
		"Run 'polylog cluster status', and start the nodes that are down.",
	},
	{
		NotFound, on(Check), "", Warning, risk,
		"The object that a request names does not exist. No periodic judgement has this code.",
		"Correct the name.",
	},
	{
		DiskFailed, on(Node), "disk", Critical, stopped,
		"The storage has failed.",
		"Read the server's log, repair or replace the disk, and restart the node.",
	},
	{
		DiskFull, on(Node), "disk", Critical, stopped,
		"The disk is below `disk.refuse-free`, or too many other disks are full.",
		"Enlarge the disk, or delete data.",
	},
	{
		DataUnreadable, on(Node), "disk", Critical, loss,
		"Damaged records cannot be read.",
		"Check the disk, and follow 'polylog manual operate/damage'.",
	},
	{
		DataDamaged, on(Node), "disk", Warning, risk,
		"A damaged file is being repaired.",
		"Check the disk.",
	},
	{
		DiskLow, on(Node), "disk", Warning, risk,
		"The disk is below `disk.warn-free`.",
		"Enlarge the disk, or shorten the retention of the largest topics.",
	},
	{
		MemoryFull, on(Node), "memory", Critical, stopped,
		"The node uses more than `memory.refuse-above`.",
		"Raise memory.refuse-above, give the node more memory, or reduce its connections, jobs and delayed messages.",
	},
	{
		JobsSuspended, on(Node), "memory", Warning, risk,
		"The node has suspended a job to save memory.",
		"Give the node more memory, or lower sql.memory.",
	},
	{
		BudgetExhausted, on(Node), "memory", Warning, risk,
		"A client has waited 5 s for the memory budget.",
		"Look for slow clients with 'polylog connection list', or give the node more memory.",
	},
	{
		ItemsNearLimit, on(Node), "memory", Warning, risk,
		"A sorted set, or all Redis values, DynamoDB items and MQTT state, have reached 90 % of their limit.",
		"Delete keys, members or items that are no longer needed.",
	},
	{
		ClusterUnavailable, on(Cluster), "cluster", Critical, stopped,
		"This node reaches no majority, or no leader of any shard.",
		"Start the nodes that are down, or repair the network; 'polylog cluster status' names them.",
	},
	{
		ClusterDegraded, on(Cluster), "cluster", Critical, risk,
		"A shard has no leader, or no further node can be lost.",
		"Stop no other node. Repair the one that 'polylog cluster status' names.",
	},
	{
		ClusterAtRisk, on(Cluster), "cluster", Warning, risk,
		"A node is missing, a disk is steadily slow, or nodes advertise the same Kafka address.",
		"Repair or retire the node that 'polylog cluster status' names.",
	},
	{
		ClusterCopying, on(Cluster), "cluster", Warning, risk,
		"New nodes do not vote yet.",
		"Wait until they hold all shards. A cluster of two needs a third node.",
	},
	{
		NodeLowOnMemory, on(Node), "nodes", Warning, risk,
		"Another node uses more than its `memory.refuse-above`.",
		"Give that node more memory, or reduce its connections and jobs.",
	},
	{
		NodeDiskHung, on(Node), "nodes", Warning, risk,
		"A node has shed its clients, because its disk completes no write.",
		"Repair that node's disk, or replace the node.",
	},
	{
		NodeLeftBehind, on(Node), "nodes", Warning, risk,
		"A node has shed its clients, because its replicas do not keep up with the others.",
		"Check that node's network and disk, or give it the same as the others.",
	},
	{
		NodeLinkPoor, on(Node), "nodes", Warning, risk,
		"A node keeps losing contact with the others, or its commits alone take seconds.",
		"Check that node's network for lost packets, too little bandwidth, and an interface that goes down.",
	},
	{
		NodeCrashLoop, on(Node), "nodes", Warning, risk,
		"Another node has crashed three times in a row, each time within two minutes of its start.",
		"Read that node's log, and look for kills by the kernel or a liveness probe.",
	},
	{
		ShardsUnderReplicated, on(Cluster), "placement", Warning, risk,
		"A shard has fewer than three living replicas.",
		"Start or replace the nodes that are down.",
	},
	{
		MoveBlocked, on(Cluster), "placement", Warning, risk,
		"A replica cannot move.",
		"Remove the obstacle that 'polylog cluster status' shows.",
	},
	{
		RecordsMissing, on(Node), "records", Warning, loss,
		"A node lacks records that it should have.",
		"Repair that node as in 'polylog manual operate/damage'.",
	},
	{
		TimeUnknown, on(Cluster), "clock", Critical, stopped,
		"No majority has agreed on the time since the start.",
		"Start the missing nodes, or correct the clocks.",
	},
	{
		LogTimeAhead, on(Cluster), "clock", Critical, stopped,
		"Log time is more than a minute ahead of the clock.",
		"If the clock is right, run 'polylog clock reset'. Otherwise correct it.",
	},
	{
		TimeDisputed, on(Cluster), "clock", Warning, risk,
		"No majority agrees on the time any longer.",
		"Correct the clocks.",
	},
	{
		RetentionHeld, on(Cluster), "clock", Warning, risk,
		"Retention waits because time has stepped forward by more than an hour.",
		"If the clock is wrong, correct it before the wait ends.",
	},
	{
		ClockWrong, on(Node), "clock", Warning, risk,
		"A node's clock is more than 5 s off.",
		"Check the node's time synchronization.",
	},
	{
		BucketFailing, on(Node), "tier", Warning, risk,
		"This node cannot use the bucket or delete from it, or a read has failed in the last 5 minutes.",
		"Check the bucket, its credentials and the network; 'polylog tier status' shows the error.",
	},
	{
		BucketStallsReaders, on(Node), "tier", Warning, stopped,
		"Readers wait for records that cannot be read from the bucket.",
		"Restore access to the bucket, and then run 'polylog tier verify'.",
	},
	{
		BucketChangePending, on(Cluster), "tier", Warning, risk,
		"A new `tier.url` is not in effect yet.",
		"Start all nodes with the same tier.url, and with access to that bucket.",
	},
	{
		TimelineShared, on(Cluster), "tier", Warning, risk,
		"Another cluster has used or owns objects of this one.",
		"Stop one cluster, and run 'polylog tier take-over' on the one that you keep.",
	},
	{
		TierDamaged, on(Cluster), "tier", Warning, loss,
		"`tier verify` has found missing or damaged objects.",
		"Run 'polylog tier verify --read' at this node, and restore the objects that it lists.",
	},
	{
		BackupFailing, on(Cluster), "backup", Warning, risk,
		"The backup fails or cannot start, or would fail at this node.",
		"Remove the cause that 'polylog backup status' shows.",
	},
	{
		BackupBehind, on(Cluster), "backup", Warning, risk,
		"There is no cut yet, or a change has been in no cut for five times `backup.interval`.",
		"Run 'polylog backup now', which shows what it waits for.",
	},
	{
		BackupUnencrypted, on(Cluster), "backup", Warning, risk,
		"The bucket holds keys, password hashes or passwords in clear.",
		"Set backup.key-file on all nodes.",
	},
	{
		BackupDamaged, on(Cluster), "backup", Warning, risk,
		"`backup verify` has found an incomplete cut.",
		"Run 'polylog backup now', and then 'polylog backup verify' at this node.",
	},
	{
		ClusterPaused, on(Cluster), "backup", Warning, stopped,
		"A restored cluster is still paused.",
		"Move back the readers that store their own offsets, and then run 'polylog backup resume'.",
	},
	{
		CertificateExpired, on(Node), "certificates", Critical, stopped,
		"A listener's certificate has expired.",
		"Replace the certificate.",
	},
	{
		CertificateExpiring, on(Node), "certificates", Warning, risk,
		"A listener's certificate expires within 30 days.",
		"Renew the certificate.",
	},
	{
		RegistryNearLimit, on(Cluster), "schemas", Warning, risk,
		"The schema registry has reached 80 % of one of its limits.",
		"Delete unused versions permanently.",
	},
	{
		LogBlocked, on(Node), "log", Warning, risk,
		"The server's log or the audit file has taken no line for 5 s.",
		"Check the program that reads the server's stderr, or the disk that holds the file.",
	},
}
