package metrics

import (
	"runtime"
	"slices"
	"strconv"
	"time"

	"github.com/polylog-mq/polylog/internal/cluster/fitness"
	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/cluster"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// writeServer writes the part of /metrics that needs no open data folder.
func writeServer(s *scrape) {
	s.one(gauge, "polylog_build_info", "Polylog and Go versions; always 1.", 1, "go", runtime.Version(), "version", s.node.Version())
	s.one(gauge, "polylog_uptime_seconds", "Time since the server was started.", time.Since(s.node.Started()).Seconds())
	sheds := s.node.Broker() != nil && !s.node.Members().Fitness().Serves()
	s.one(gauge, "polylog_ready", "1 while clients are served.", truth(s.node.State() == ops.Serving && !sheds))
	s.one(counter, "polylog_panics_total",
		"Requests that failed through a bug of the server; the log has each one's stack.", float64(listen.Panics()))
	dropped := map[string]float64{}
	for name, status := range s.node.Logs() {
		dropped[name] = float64(status.Dropped)
	}
	s.by(counter, "polylog_log_dropped_lines_total", "Lines dropped because the server's log or the audit file was blocked.", "log", dropped)
	s.findings(s.latestFindings())
}

// writeNode writes the rest of /metrics.
func writeNode(s *scrape) {
	s.one(gauge, "polylog_feature_level", "The logged feature level; see the guide to upgrading.", float64(s.broker.FeatureLevel()))
	queues := s.queues()
	writeBacklog(s, queues)
	writeClients(s)
	writeChannels(s)
	writeResources(s)
	writeStore(s)
	writeCluster(s)
	writeClock(s)
	writeTier(s)
	writeTrash(s)
	writeMQTT(s)
	writeBackup(s)
	writeRegistry(s)
	writeSQL(s)
	writeSNS(s)
	writeUnroutable(s)
	writeSearches(s)
	writeTracing(s)
	writeRabbit(s, queues, false)
}

// writeBacklog writes the object counts and the total backlog.
func writeBacklog(s *scrape, queues []*queue) {
	var topics, partitions int
	for t := range s.broker.Metadata.Topics() {
		topics, partitions = topics+1, partitions+len(t.Partitions)
	}
	s.one(gauge, "polylog_topics", "Topics of the cluster, as Kafka's clients see them.", float64(topics))
	s.one(gauge, "polylog_partitions", "Partitions of the topics that Kafka clients see.", float64(partitions))

	var count, ready, unacked, delayed, dead int64
	for _, q := range queues {
		if !q.IsStream() {
			count, ready, unacked, delayed = count+1, ready+q.Ready, unacked+q.Unacked, delayed+q.QueueStats.Scheduled
		}
	}
	for _, q := range s.parked() {
		dead += q.failed
	}
	s.one(gauge, "polylog_queues", "Queues that this node leads.", float64(count))
	s.by(gauge, "polylog_queued_messages", "Messages in the queues that this node leads: ready, unacked or delayed.", "state",
		map[string]float64{"ready": float64(ready), "unacked": float64(unacked), "delayed": float64(delayed)})
	s.one(gauge, "polylog_dead_letters", "Failed messages that wait in dead-letter queues without consumers.", float64(dead))

	groups, ok := s.groups(s.coordinates)
	if !ok {
		return // a lag of 0 would be a false all-clear
	}
	var lag int64
	var behind time.Duration
	for _, g := range groups {
		lag, behind = lag+g.Lag, max(behind, g.Behind)
	}
	s.one(gauge, "polylog_groups", "Groups of all kinds that this node coordinates.", float64(len(groups)))
	s.one(gauge, "polylog_lag_records", "Total lag of the groups that this node coordinates, in records.", float64(lag))
	s.one(gauge, "polylog_lag_max_seconds", "Largest lag of the groups that this node coordinates, in seconds.", behind.Seconds())
}

// connections counts the open connections by protocol.
func (s *scrape) connections() map[string]float64 {
	open := map[string]float64{}
	for _, p := range s.node.Protocols() {
		open[p.Name] = float64(p.CountConnections())
	}
	return open
}

func writeShedding(s *scrape) {
	shed, refused := map[string]float64{}, map[string]float64{}
	for _, l := range s.node.Listening() {
		closed, turnedAway := s.node.Shedder().Port(l.Protocol).Counts()
		shed[l.Protocol], refused[l.Protocol] = float64(closed), float64(turnedAway)
	}
	s.by(counter, "polylog_connections_shed_total",
		"Connections of each `protocol` that the node closed because it was unfit to serve.", "protocol", shed)
	s.by(counter, "polylog_connections_refused_total",
		"New connections of each `protocol` that the node refused because it was unfit to serve.", "protocol", refused)
}

func writeClients(s *scrape) {
	s.by(gauge, "polylog_connections", "Open connections of Kafka, AMQP, MQTT, STOMP, Redis and the AWS APIs.", "protocol", s.connections())
	s.one(gauge, "polylog_connections_limit", "Maximum number of connections of all protocols together.", float64(listen.Clients().Limit()))
	writeShedding(s)
	writeRabbitProtocols(s)
	expiry := map[string]float64{}
	for _, l := range s.node.Listening() {
		if !l.Expires.IsZero() {
			expiry[l.Protocol] = float64(l.Expires.Unix())
		}
	}
	s.by(gauge, "polylog_certificate_expiry_timestamp_seconds",
		"When the certificate of each `protocol` with TLS expires.", "protocol", expiry)
	writeKafkaLatency(s, "polylog_kafka_request_duration_seconds", "request", "fetch")
	var same, other, unknown int64
	for _, p := range s.node.Protocols() {
		if r, ok := p.Clients.(ops.RackAware); ok {
			same, other, unknown = r.FetchedBytes()
		}
	}
	s.by(counter, "polylog_kafka_fetched_bytes_total", "Record bytes sent to consumers in the `same` rack as this node, in an `other`, or with either rack `unknown`.",
		"client_rack", map[string]float64{"same": float64(same), "other": float64(other), "unknown": float64(unknown)})
}

// writeKafkaLatency writes a histogram of Kafka request latencies. The parameter key names its
// label, whose value is "produce" or fetchName.
func writeKafkaLatency(s *scrape, name, key, fetchName string) {
	s.family(histogram, name, "Latency of Produce (including the sync) and Fetch (including the wait for records).")
	for _, p := range s.node.Protocols() {
		timed, ok := p.Clients.(ops.Timed)
		if !ok || p.Name != "kafka" {
			continue
		}
		produce, fetch := timed.Latencies()
		count, sum, below := produce.Read()
		s.buckets(name, count, sum, below, key, "produce")
		count, sum, below = fetch.Read()
		s.buckets(name, count, sum, below, key, fetchName)
	}
}

func writeResources(s *scrape) {
	h := s.broker.Health()
	s.one(gauge, "polylog_disk_free_bytes", "Free space of the disk that holds the data folder.", float64(h.Free))
	s.one(gauge, "polylog_disk_total_bytes", "Size of the disk that holds the data folder.", float64(h.Total))
	s.one(gauge, "polylog_disk_state", "0 ok, 1 filling up, 2 full (produces are refused), 3 failed.", float64(h.State))
	s.one(gauge, "polylog_damaged_files", "Files with damage that is not repaired yet.", float64(h.Damaged))
	s.one(gauge, "polylog_memory_used_bytes", "Memory of the process, without the cache of recent records.", float64(h.Memory.Used))
	s.one(gauge, "polylog_memory_limit_bytes", "Memory above which produces are refused; 0: never.", float64(h.Memory.Limit))
	s.one(gauge, "polylog_memory_low", "1 while this node is above its memory limit, and refuses or forwards produces.", truth(h.Memory.Low))
	items, itemLimit := s.broker.Items.ItemMemory()
	s.one(gauge, "polylog_memory_items_bytes", "Memory of Redis values, DynamoDB items and MQTT state.", float64(items))
	s.one(gauge, "polylog_memory_items_limit_bytes",
		"Memory limit of Redis values, DynamoDB items and MQTT state; 0: no limit.", float64(itemLimit))
	begun, finished := s.broker.Intents.Counts()
	s.one(counter, "polylog_redis_intents_total", "Redis transactions of this node that took several commits.", float64(begun))
	s.one(counter, "polylog_redis_intents_recovered_total",
		"Interrupted Redis transactions whose remaining writes this node has done.", float64(finished))
	sets, members, largest := s.broker.Items.LocalSets()
	s.one(gauge, "polylog_redis_sorted_sets", "Sorted sets in this node's replicas.", float64(sets))
	s.one(gauge, "polylog_redis_sorted_set_members", "Members of the sorted sets in this node's replicas.", float64(members))
	fill := float64(largest) / item.MaxSetBytes
	if itemLimit > 0 {
		fill = max(fill, float64(items)/float64(itemLimit))
	}
	s.one(gauge, "polylog_redis_sorted_set_fill_ratio", "Size of the largest sorted set here, or memory of all Redis values, DynamoDB items and MQTT state, whichever is nearer its limit; at 1 new members are refused.", fill)
	writeBudget(s)
	writeJobs(s)
	s.one(gauge, "polylog_rewrite_debt_ratio", "Files that wait to be rewritten, as a fraction of the limit; at 1 producers are throttled.", h.Debt)
}

func writeStore(s *scrape) {
	n, u := s.node.Store().Stats(), s.node.Store().Usage()
	s.one(counter, "polylog_wal_appended_bytes_total", "Bytes appended to the write-ahead log.", float64(n.Appended.Load()))
	s.one(counter, "polylog_wal_flushes_total", "Writes of the write-ahead log, each with one sync.", float64(n.Flushes.Load()))
	s.by(counter, "polylog_read_bytes_total", "Record bytes read, from memory or from files.", "from",
		map[string]float64{"memory": float64(n.TailReads.Load()), "files": float64(n.FileReads.Load())})
	s.by(counter, "polylog_written_bytes_total", "Bytes written in addition to the first write of each record.", "by", map[string]float64{
		"index": float64(n.IndexWritten.Load()), "rewrite": float64(n.RewriteWritten.Load()), "checkpoint": float64(n.CheckpointWritten.Load()),
	})
	s.one(counter, "polylog_checkpoints_total", "Checkpoints written.", float64(n.Checkpoints.Load()))
	s.one(counter, "polylog_rewrites_total", "Rewrites of level 0 files finished.", float64(n.Rewrites.Load()))
	s.one(counter, "polylog_compactions_total", "Compactions of a partition finished.", float64(n.Compactions.Load()))
	s.one(counter, "polylog_compacted_bytes_total", "Record bytes that compaction has removed.", float64(n.Compacted.Load()))
	s.one(gauge, "polylog_compaction_last_timestamp_seconds",
		"When the last compaction was finished; 0: none since the start.", float64(n.LastCompaction.Load())/1000)
	s.one(gauge, "polylog_compaction_max_dirty_ratio",
		"The largest share of uncompacted bytes among compacted partitions.", float64(n.DirtyPermille.Load())/1000)
	s.one(counter, "polylog_files_freed_total", "Files freed for reuse.", float64(n.FilesFreed.Load()))
	s.one(counter, "polylog_damage_found_total", "Files in which damage was found.", float64(n.DamageFound.Load()))
	s.one(counter, "polylog_repair_fetched_bytes_total",
		"Record bytes fetched from other nodes to repair damage.", float64(n.RepairFetched.Load()))
	s.one(counter, "polylog_scrubbed_bytes_total", "Bytes that the scrubber has verified.", float64(n.Scrubbed.Load()))
	s.one(gauge, "polylog_scrub_last_timestamp_seconds",
		"When the scrubber last completed a pass; 0: not since the start.", float64(n.LastScrub.Load())/1000)
	s.by(gauge, "polylog_files", "Files of the store.", "kind", map[string]float64{
		"wal":     float64(u.WALFiles),
		"segment": float64(u.SegmentFiles),
	})
	s.by(gauge, "polylog_file_bytes", "Size of the store's files.", "kind",
		map[string]float64{"wal": float64(u.WALBytes), "segment": float64(u.SegmentBytes), "index": float64(u.IndexBytes)})
	s.one(gauge, "polylog_wanted_bytes", "Record bytes that are still retained.", float64(u.Wanted))
	s.one(gauge, "polylog_tail_bytes", "Size of the cache of recent records.", float64(u.Tail))
}

func writeCluster(s *scrape) {
	status, own := s.node.Members().Status(), s.broker.NodeID()
	alive, unreachable, stalled := 1.0, 0.0, 0.0
	for _, n := range status.Nodes {
		switch {
		case n.ID == own:
			stalled = float64(n.Stalled) / 1000
		case n.Reachable():
			alive++
		default:
			unreachable++
		}
	}
	var leads, follows, leaderless, behind float64
	for i := range status.Shards {
		shard := &status.Shards[i]
		follows += truth(shard.Leader != own && (slices.Contains(shard.Voters, own) || slices.Contains(shard.Learners, own)))
		switch shard.Leader {
		case 0:
			leaderless++
		case own:
			leads, behind = leads+1, max(behind, float64(shard.Behind))
		}
	}
	s.by(gauge, "polylog_cluster_nodes", "Members of the cluster as this node sees them: alive or unreachable.", "state",
		map[string]float64{"alive": alive, "unreachable": unreachable})
	s.one(gauge, "polylog_cluster_diverged_nodes",
		"Members whose data differs from that of others. One that has stopped also counts as unreachable.", float64(status.Diverging()))
	s.one(gauge, "polylog_cluster_split_nodes",
		"Running nodes of another cluster with the same id, after a wrong 'cluster recover'.", float64(len(status.Outsiders)))
	s.by(gauge, "polylog_cluster_shards", "Shards, including the metadata, of which this node is leader or follower.", "role",
		map[string]float64{"leader": leads, "follower": follows})
	s.one(gauge, "polylog_cluster_shards_without_leader", "Shards for which this node knows no leader.", leaderless)
	writeMoves(s, &status)
	s.one(gauge, "polylog_cluster_behind_entries", "Largest follower lag, in log entries, among the shards that this node leads.", behind)
	s.one(counter, "polylog_cluster_elections_won_total",
		"How often this node has become the leader of a shard.", float64(s.broker.ElectionsWon()))
	s.one(gauge, "polylog_disk_stalled_seconds", "How long other nodes have been waiting for this disk to finish a write.", stalled)
	writeDisks(s, &status)
	writeFitness(s, &status)
	writeLoads(s, &status)
}

// writeLoads writes the load of the shards that this node leads.
func writeLoads(s *scrape, status *membership.Status) {
	written, read, commands := map[string]float64{}, map[string]float64{}, map[string]float64{}
	for i := range status.Shards {
		if shard := &status.Shards[i]; shard.Load.Known && shard.Leader == s.broker.NodeID() {
			id := strconv.FormatUint(uint64(shard.ID), 10)
			written[id], read[id], commands[id] = float64(shard.Load.Written), float64(shard.Load.Read), shard.Load.Commands
		}
	}
	s.by(gauge, "polylog_shard_written_bytes_per_second",
		"Log bytes of each shard that this cluster node leads, as a five-minute average.", "shard", written)
	s.by(gauge, "polylog_shard_read_bytes_per_second",
		"Record bytes read from the leader of each of these shards, as a five-minute average.", "shard", read)
	s.by(gauge, "polylog_shard_commands_per_second", "Commands logged in each of these shards, as a five-minute average.", "shard", commands)
}

func writeFitness(s *scrape, status *membership.Status) {
	unfit := map[string]float64{}
	for _, name := range (^fitness.Verdict(0)).Names() {
		unfit[name] = 0
	}
	for i := range status.Nodes {
		for _, name := range status.Nodes[i].Verdict.Names() {
			unfit[name]++
		}
	}
	s.by(gauge, "polylog_cluster_nodes_unfit", "Nodes of the whole cluster that avoid leading or serving, by the reason.", "reason", unfit)
}

func writeDisks(s *scrape, status *membership.Status) {
	disks, writeTime := map[string]float64{"full": 0, "slow": 0}, 0.0
	for _, n := range status.Nodes {
		disks["full"] += truth(n.State == membership.DiskFull)
		disks["slow"] += truth(n.Verdict.Has(fitness.SlowDisk))
		if n.ID == s.broker.NodeID() {
			writeTime = n.WriteTime.Seconds()
		}
	}
	s.by(gauge, "polylog_cluster_disks", "Nodes of the whole cluster whose disk is full or steadily slow.", "state", disks)
	s.one(gauge, "polylog_cluster_shards_starved",
		"Replicas on this node that are behind for lack of disk space.", float64(status.StarvedShards()))
	s.one(gauge, "polylog_disk_write_seconds", "Typical time of this cluster node's writes in the last 30 seconds; 0: too few writes.", writeTime)
}

// writeMoves writes figures of the whole cluster, which all nodes report alike.
func writeMoves(s *scrape, status *membership.Status) {
	moves, left := map[string]float64{apitypes.MoveRunning: 0, apitypes.MoveWaiting: 0, apitypes.MoveBlocked: 0}, 0.0
	for _, m := range cluster.DescribeMoves(status) {
		moves[m.State]++
		left += float64(m.Bytes - m.CopiedBytes)
	}
	s.one(gauge, "polylog_cluster_shards_under_replicated",
		"Shards of the whole cluster with fewer than three replicas that this node can reach.", float64(status.UnderReplicated()))
	s.by(gauge, "polylog_cluster_moves", "Moves of replicas in the whole cluster: running, waiting or blocked.", "state", moves)
	s.one(gauge, "polylog_cluster_moves_remaining_bytes", "Bytes that these moves have yet to copy.", left)
}

func writeTracing(s *scrape) {
	var exported, failed, dropped int64
	if t := s.node.Tracer(); t != nil {
		exported, failed, dropped = t.Counts()
	}
	s.by(counter, "polylog_tracing_spans_total", "Spans sent to the collector: exported or failed.", "result",
		map[string]float64{"exported": float64(exported), "failed": float64(failed)})
	s.one(counter, "polylog_tracing_dropped_total",
		"Batches and deliveries that got no spans because tracing could not keep up.", float64(dropped))
}
