package shard

// Replica is this node's copy of a partition: its bounds, its records and the indexes over them.
// It may lag behind the leader's copy. Its methods may be called from any goroutine and, except
// for reads of the log, take no lock.
//
// A Replica is the Partition itself under another type, so obtaining one costs nothing, and the
// compiler finds every caller that needs local data.
type Replica Partition

// Replica returns this node's copy of the partition, or nil if the partition's shard is Remote.
// nil never means that the partition is empty or deleted. The shard may move between two calls.
func (p *Partition) Replica() *Replica {
	if p.shard.Remote() {
		return nil
	}
	return p.LastReplica()
}

// LastReplica is Replica for apply, and for work that began while this node led the shard. It is
// never nil. If the replica is dropped, its bounds stand still and its reads fail with ErrNotLeader.
func (p *Partition) LastReplica() *Replica { return (*Replica)(p) }

// Partition returns the handle of the partition.
func (p *Replica) Partition() *Partition { return (*Partition)(p) }
