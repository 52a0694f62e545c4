package apitypes

import "fmt"

// Invite requests an invitation to the cluster. The first invitation makes the node listen for
// other nodes, at the given address.
type Invite struct {
	Listen    string `json:"listen,omitempty"`
	Advertise string `json:"advertise,omitempty"`
}

// Invitation lets one node join, within an hour. It is a secret.
type Invitation struct {
	Token string `json:"token" yaml:"token"`
}

// Cluster describes the nodes and the placement of shards, as the answering node sees them.
type Cluster struct {
	ID string `json:"id" yaml:"id"`
	// Node is the answering node. Leader is the leader of the metadata group, or 0 if no leader
	// is known.
	Node   uint64 `json:"node" yaml:"node"`
	Leader uint64 `json:"leader" yaml:"leader"`
	// Level is the cluster's feature level, which a Polylog version must support to run as a
	// member. HighestLevel is the highest feature level that the answering node supports. An
	// upgrade is not final while HighestLevel > Level.
	Level        uint32 `json:"level" yaml:"level"`
	HighestLevel uint32 `json:"highestLevel" yaml:"highestLevel"`
	// Health is "alone", "copying", "ok", "degraded" or ClusterStarting; Why explains it.
	Health string `json:"health" yaml:"health"`
	Why    string `json:"why,omitempty" yaml:"why,omitempty"`
	// Unavailable is set if the answering node can reach no shard's leader. Health is then
	// "degraded".
	Unavailable bool `json:"unavailable,omitempty" yaml:"unavailable,omitempty"`
	// Warning describes a mistake in the nodes' settings.
	Warning string         `json:"warning,omitempty" yaml:"warning,omitempty"`
	Nodes   []ClusterNode  `json:"nodes" yaml:"nodes"`
	Shards  []ClusterShard `json:"shards" yaml:"shards"`
	Moves   []ClusterMove  `json:"moves" yaml:"moves" doc:"The moves of replicas that are under way or due."`
	Settled bool           `json:"settled" yaml:"settled" doc:"Set if no move is under way or can begin."`
	Clock   *Clock         `json:"clock,omitempty" yaml:"clock,omitempty" doc:"Present unless the health check clock is ok."`
}

// ClusterStarting is the Cluster.Health of a node that does not serve clients yet. Until that
// node has joined a cluster, only Health and Why are set.
const ClusterStarting = "starting"

// ClusterNode is a member of the cluster.
type ClusterNode struct {
	ID      uint64 `json:"id" yaml:"id"`
	Address string `json:"address" yaml:"address"`
	Rack    string `json:"rack,omitempty" yaml:"rack,omitempty"`
	// Gateway is set for a node that holds only the metadata.
	Gateway bool `json:"gateway,omitempty" yaml:"gateway,omitempty"`
	// Alive is set if the answering node has heard from this node in the last few seconds.
	// Version is known only if Alive is set.
	Alive   bool   `json:"alive" yaml:"alive"`
	Version string `json:"version,omitempty" yaml:"version,omitempty"`
	// State is "alive", "drained", "behind", "starting", "damaged", "disk full", "slow disk", "unsteady",
	// "unreachable" or "diverged".
	State string `json:"state" yaml:"state"`
	// Unfit lists why the node avoids leading or serving, the gravest reason first.
	Unfit []string `json:"unfit,omitempty" yaml:"unfit,omitempty"`
	// Leads is the number of shards that the node leads, and Keeps the number that it has a
	// replica of. Both include the metadata shard.
	Leads int `json:"leads" yaml:"leads"`
	Keeps int `json:"keeps" yaml:"keeps"`
	// Replaces is the id of the node that this one replaces.
	Replaces uint64 `json:"replaces,omitempty" yaml:"replaces,omitempty"`
	// DiskStalled is how long the node's disk has not completed a write, in milliseconds.
	DiskStalled int64 `json:"diskStalledMs,omitempty" yaml:"diskStalledMs,omitempty"`
	// DiskWriteTime is the typical time of the node's writes in the last 30 seconds, in microseconds, or 0
	// if unknown. DiskSlow is set while the node avoids leading because its disk is steadily slow.
	DiskWriteTime int64 `json:"diskWriteMicros,omitempty" yaml:"diskWriteMicros,omitempty"`
	DiskSlow      bool  `json:"diskSlow,omitempty" yaml:"diskSlow,omitempty"`
	// Retiring is set while the node's replicas move away. A retired node is not listed.
	Retiring bool `json:"retiring,omitempty" yaml:"retiring,omitempty"`
	// DiskUsed is the bytes of the node's replicas, and DiskTotal that plus its free space above disk.refuse-free. Both
	// are 0 if unknown.
	DiskUsed  uint64 `json:"diskUsedBytes,omitempty" yaml:"diskUsedBytes,omitempty"`
	DiskTotal uint64 `json:"diskTotalBytes,omitempty" yaml:"diskTotalBytes,omitempty"`
	// SafeToStop is the answer of the node's safe-to-stop. Older versions omit it.
	SafeToStop *SafeToStop `json:"safeToStop,omitempty" yaml:"safeToStop,omitempty"`
	Advice     string      `json:"advice,omitempty" yaml:"advice,omitempty" doc:"What to do about a node that is lost or retiring."`
}

// DiskText returns how full the node's disk is, such as "37 %", or "" if that is unknown.
func (n *ClusterNode) DiskText() string {
	if n.DiskTotal == 0 {
		return ""
	}
	if n.State == "disk full" { // other programs may have filled it
		return "100 %"
	}
	return fmt.Sprintf("%d %%", 100*n.DiskUsed/n.DiskTotal)
}

// ClusterShard is a Raft group; shard 0 holds the metadata.
type ClusterShard struct {
	ID       uint32   `json:"id" yaml:"id"`
	Leader   uint64   `json:"leader" yaml:"leader"`
	Voters   []uint64 `json:"voters" yaml:"voters"`
	Learners []uint64 `json:"learners,omitempty" yaml:"learners,omitempty"`
	// Behind is the number of entries that the slowest replica lacks.
	Behind uint64 `json:"behind" yaml:"behind"`
	// Lagging lists the voters and learners that are not in sync with the leader.
	Lagging []uint64 `json:"lagging,omitempty" yaml:"lagging,omitempty"`
	// Preferred is the voter that should lead.
	Preferred uint64 `json:"preferred,omitempty" yaml:"preferred,omitempty"`
	// Bytes is the size of the leader's replica, 0 if unknown.
	Bytes uint64 `json:"bytes,omitempty" yaml:"bytes,omitempty"`
	// Unavailable is set if the answering node reaches no majority of the voters.
	Unavailable bool       `json:"unavailable,omitempty" yaml:"unavailable,omitempty"`
	Advice      string     `json:"advice,omitempty" yaml:"advice,omitempty" doc:"What to do about a shard that has lost its majority."`
	Load        *ShardLoad `json:"load,omitempty" yaml:"load,omitempty" doc:"Omitted for the metadata, on a single node, and until it is measured."`
}

// Standalone reports whether the node has never been part of a cluster. It then measures no shard's size or load.
func (c *Cluster) Standalone() bool { return len(c.Nodes) == 0 }

// ShardLoad is a five-minute moving average of a shard's work.
type ShardLoad struct {
	Written  uint64          `json:"writtenBytesPerSecond" yaml:"writtenBytesPerSecond" doc:"What each replica writes to its log."`
	Read     uint64          `json:"readBytesPerSecond" yaml:"readBytesPerSecond" doc:"The records that the leader reads for consumers and jobs."`
	Commands uint64          `json:"commandsPerSecond" yaml:"commandsPerSecond" doc:"Logged commands, such as appends and offset commits."`
	Complete bool            `json:"complete" yaml:"complete" doc:"Set once the average covers five minutes."`
	Busiest  []PartitionLoad `json:"busiest,omitempty" yaml:"busiest,omitempty" doc:"Up to three partitions, the busiest first."`
}

// PartitionLoad is one of a shard's busiest partitions. A queue or a stream has one partition.
type PartitionLoad struct {
	Tenant    string `json:"tenant,omitempty" yaml:"tenant,omitempty" doc:"Omitted for the default tenant."`
	Topic     string `json:"topic" yaml:"topic"`
	Partition int32  `json:"partition" yaml:"partition"`
	Bytes     uint64 `json:"bytesPerSecond" yaml:"bytesPerSecond" doc:"Record bytes written and read."`
}

// Name returns the partition's name for people, such as "orders/2" or "orders/2 in shop".
func (p PartitionLoad) Name() string {
	if p.Tenant != "" {
		return fmt.Sprintf("%s/%d in %s", p.Topic, p.Partition, p.Tenant)
	}
	return fmt.Sprintf("%s/%d", p.Topic, p.Partition)
}

// The states of a move.
const (
	MoveRunning = "running"
	MoveWaiting = "waiting" // for an earlier move
	MoveBlocked = "blocked" // until a node returns or an operator acts
)

// ClusterMove is the move of a shard's replica from one node to another.
type ClusterMove struct {
	Shard  uint32 `json:"shard" yaml:"shard"`
	From   uint64 `json:"from" yaml:"from"`
	To     uint64 `json:"to,omitempty" yaml:"to,omitempty" doc:"Omitted until the move begins."`
	Reason string `json:"reason" yaml:"reason" doc:"replace, repair, racks, retire, disk, balance, load or manual."`
	State  string `json:"state" yaml:"state" doc:"running, waiting (for an earlier move) or blocked."`
	Why    string `json:"why,omitempty" yaml:"why,omitempty" doc:"Why the move is blocked."`
	// CopiedBytes is how many of the replica's Bytes have arrived.
	CopiedBytes uint64 `json:"copiedBytes" yaml:"copiedBytes"`
	Bytes       uint64 `json:"bytes" yaml:"bytes"`
}

// NewMove asks to move a shard's replica.
type NewMove struct {
	From uint64 `json:"from" required:"true" doc:"The id of the node that gives up its replica."`
	To   uint64 `json:"to" required:"true" doc:"The id of a node that has no replica of the shard."`
}

// SafeToStop says whether a node or a rack can be stopped without affecting clients.
type SafeToStop struct {
	Safe bool   `json:"safe" yaml:"safe"`
	Why  string `json:"why,omitempty" yaml:"why,omitempty"`
}
