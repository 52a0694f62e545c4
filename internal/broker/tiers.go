package broker

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/tiers"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/tier"
	"github.com/polylog-mq/polylog/internal/store"
	"github.com/polylog-mq/polylog/internal/store/bucket"
)

// openTiers creates the parts that write to and read from object storage. Neither does anything
// in a cluster without it.
func (b *Broker) openTiers() {
	b.Tiers = tiers.New(b.node, b.opts.Store, b.Metadata, b.opts.Tiers)
	o := b.opts.Cold
	if o.FS == nil {
		return
	}
	o.Clock, o.Logger, o.Written = b.opts.Clock, b.node.Log, b.opts.Store.Stats().RecordBytes.Load
	o.Bucket = func() bucket.Bucket {
		if current, _, ok := b.Tiers.Bucket(); ok {
			return current
		}
		return nil
	}
	b.node.Cold = store.NewCold(o)
}

// spaceWanted implements metadata.Options.SpaceWanted: the trash must neither fill the disk nor slow producers.
func (b *Broker) spaceWanted() int64 {
	h := b.opts.Store.Health()
	wanted := max(int64(h.WarnBelow)-int64(h.Free), b.Tiers.SpaceWanted())
	if h.State == store.DiskFull { // a quota can be reached while the file system has room
		return max(wanted, int64(h.WarnBelow))
	}
	return wanted
}

// Cold returns the reader of records that are only in object storage, or nil without Options.Cold.
func (b *Broker) Cold() *store.Cold { return b.node.Cold }

// DescribePartition names a partition for an operator: its topic, number and vhost.
func (b *Broker) DescribePartition(id record.PartitionID) string { return b.node.Describe(id) }

// HowToDelete tells an operator how to delete a partition's records below an offset. It returns ""
// if the partition is gone.
func (b *Broker) HowToDelete(id record.PartitionID, below record.Offset) string {
	if p := b.node.PartitionByID(id); p != nil {
		return p.HowToDelete(below)
	}
	return ""
}

// BucketUnreachable reports whether this node has been unable to upload to the cluster's object
// storage for some time.
func (b *Broker) BucketUnreachable() bool { return b.Tiers.Unreachable() }

// FailedReads returns the recent failures of reading tiered or malformed records, one for each partition.
func (b *Broker) FailedReads() []*shard.FailedRead { return b.node.FailedReads() }

// HasTieredObject reports whether an object still holds retained records.
func (b *Broker) HasTieredObject(id record.PartitionID, first record.Offset, name uint64) bool {
	p := b.node.PartitionByID(id)
	if p == nil {
		return false
	}
	r := p.Replica()
	if r == nil { // unknown, so it must not count as gone
		return true
	}
	objects := r.Tiered()
	i := tier.Find(objects, first)
	return i < len(objects) && objects[i].Name == name
}
