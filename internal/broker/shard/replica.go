package shard

// Replica is this node's copy of a partition: its bounds, its records and the indexes over them.
// It may lag behind the leader's copy. Its methods may be called from any goroutine and, except
// for reads of the log, take no lock.
//
// A Replica is the Partition itself under another type, so obtaining one costs nothing, and the
// compiler finds every caller that needs local data.
type Replica Partition

// Replica returns this node's copy of the partition, or nil if the partition's shard is Remote.
// nil never means that the partition is empty or deleted.
func (p *Partition) Replica() *Replica {
	if p.shard.Remote() {
		return nil
	}
	return p.replica()
}

// replica is Replica for code that runs only where the shard has one, such as apply.
func (p *Partition) replica() *Replica { return (*Replica)(p) }

// Partition returns the handle of the partition.
func (p *Replica) Partition() *Partition { return (*Partition)(p) }
