package sharegroups

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/dynamic"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// rules are the effective settings of one share: the group's settings, merged over the queue
// settings that the topic gets from its declaration or from policies.
type rules struct {
	lease.ShareSettings
	lockMs, maxLocks int64
	committed        bool // read_committed
}

func rulesOf(group dynamic.GroupConfig, queue *lease.Settings) rules {
	r := rules{
		lockMs:    group.Int("share.record.lock.duration.ms"),
		maxLocks:  group.Int("share.partition.max.record.locks"),
		committed: group.Text("share.isolation.level") == "read_committed",
	}
	if queue.InFlightLimit > 0 {
		r.maxLocks = min(r.maxLocks, int64(queue.InFlightLimit))
	}
	r.Settings = lease.DefaultSettings()
	r.Retry, r.DeliveryLimit = queue.Retry, queue.ReturnLimit()
	r.Retry.Attempts = 0 // already included in DeliveryLimit
	if queue.ReceiveLimit > 0 {
		r.DeliveryLimit = queue.ReceiveLimit - 1
	}
	if group.Has("share.delivery.count.limit") || r.DeliveryLimit < 0 || r.DeliveryLimit == lease.CountOnly {
		r.DeliveryLimit = int32(group.Int("share.delivery.count.limit")) - 1
	}
	if name := group.Text("errors.deadletterqueue.topic.name"); name != "" {
		r.DeadLetter = true
		r.Letters = lease.DeadLetterTopic{Name: name, CopyRecord: group.Bool("errors.deadletterqueue.copy.record.enable")}
	} else {
		r.DeadLetter, r.KeepKeys, r.AtLeastOnce = queue.DeadLetter, queue.KeepKeys, queue.AtLeastOnce
		r.DeadLetterExchange, r.DeadLetterKey = queue.DeadLetterExchange, queue.DeadLetterKey
	}
	return r
}

// limit returns the offset below which the group may read.
func (r *rules) limit(p *shard.Partition) record.Offset {
	if r.committed {
		return p.LastReplica().LastStable()
	}
	return p.LastReplica().HighWatermark()
}

// lastChance reports whether a delivery is the last one of a record that has failed repeatedly.
// Such a record is delivered alone: if it crashes its consumer every time, the other records of
// its batch must not reach the delivery limit with it.
func (r *rules) lastChance(delivery int32) bool { return delivery > max(2, r.DeliveryLimit) }

// queueSettings calls done with a partition's queue settings, nil if they are not known.
func (o *Options) queueSettings(p *shard.Partition, done func(*lease.Settings)) {
	if s := p.Settings(); s != nil && s.Lease != "" {
		if declared, err := lease.DecodeSettings([]byte(s.Lease)); err == nil {
			done(declared)
			return
		}
	}
	o.Policies.SettingsFor(p, done)
}

// firstOffset passes done the offset at which a group begins in a partition (share.auto.offset.reset).
// It may read the disk and wait for the bucket. done runs on any goroutine, and must not block.
func (o *Options) firstOffset(group string, p *shard.Partition, done func(record.Offset, error)) {
	reset := o.Definitions.GroupConfig(group).Text("share.auto.offset.reset")
	if reset == "earliest" {
		done(0, nil)
		return
	}
	age, ok := dynamic.ResetDuration(reset)
	if !ok { // followers may have acknowledged records that this leader has yet to apply
		o.Node.ReadBarrier(p.Shard(), func(err error) { done(p.LastReplica().HighWatermark(), err) })
		return
	}
	end := p.LastReplica().HighWatermark()
	found, err := p.LastReplica().OffsetForTime(max(0, o.Node.Clock.Now().UnixMilli()-age), end)
	if found.Offset < 0 {
		done(end, err)
		return
	}
	done(found.Offset, nil)
}
