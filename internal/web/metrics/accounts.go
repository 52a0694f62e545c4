package metrics

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/record/removal"
)

// account is the account of a log, queue or share group in one partition.
type account struct {
	*removal.Account
	pairs []string // its labels
}

func (a account) labels() labels      { return label(a.pairs...) }
func (a account) acknowledged() int64 { return a.Acknowledged }

// ledAccounts returns the accounts in the partitions that this node leads.
func (s *scrape) ledAccounts() (logs, queues, shares []account) {
	var led []partition
	var parts []*shard.Partition
	for tenant := range s.broker.Metadata.Tenants() {
		for _, p := range partitionsOf(slices.Collect(s.broker.Metadata.TopicsOf(tenant))) {
			if s.leads(p.Partition) {
				led, parts = append(led, p), append(parts, p.Partition)
			}
		}
	}
	all, err := ops.AwaitAccounts(s.request.Context(), s.broker, parts, shard.CountsOnly)
	if err != nil {
		s.node.Logger().Warn("the counters of removals are missing from a metrics scrape", "error", err)
		return nil, nil, nil
	}
	for i, p := range led {
		n, name, vhost := number(p.Number()), p.topic.Name, p.topic.Tenant
		if a := all[i].Log; a != nil {
			logs = append(logs, account{a, []string{"partition", n, "topic", name, "vhost", vhost}})
		}
		if a := all[i].Queue; a != nil {
			queues = append(queues, account{a, []string{"partition", n, "queue", name, "vhost", vhost}})
		}
		for _, share := range all[i].Shares {
			shares = append(shares, account{&share.Account, []string{"group", share.Group, "partition", n, "topic", name, "vhost", vhost}})
		}
	}
	return logs, queues, shares
}

// writeAccounts writes the durable counters. They continue at a partition's next leader.
func writeAccounts(s *scrape) {
	logs, queues, shares := s.ledAccounts()
	newTable(s, queues, account.labels).
		ints(counter, "polylog_queue_acknowledged_total",
			"Messages that were acknowledged; durable, as are all counters of removals.", account.acknowledged)
	writeRemoved(s, queues, "polylog_queue_removed_total", "Messages that left a queue unacknowledged, by `reason` and `outcome`.")
	writeUndeliverable(s, queues, "polylog_queue_last_undeliverable_timestamp_seconds",
		"When a `queue` last dropped a dead letter that had no target.")
	writeRemoved(s, logs, "polylog_partition_removed_total", "Offsets that were removed from a `topic` or stream, by `reason`.")
	newTable(s, shares, account.labels).
		ints(counter, "polylog_group_acknowledged_total", "Records that a share `group` has accepted.", account.acknowledged)
	writeRemoved(s, shares, "polylog_group_removed_total", "Records that a share `group` has passed without accepting them, by `reason` and `outcome`.")
	writeUndeliverable(s, shares, "polylog_group_last_undeliverable_timestamp_seconds",
		"When a share `group` last dropped a dead letter that had no target.")
}

func writeRemoved(s *scrape, accounts []account, name, help string) {
	s.family(counter, name, help)
	for _, a := range accounts {
		for _, c := range a.Removed {
			pairs := append(slices.Clip(a.pairs), "reason", c.Reason.String())
			if c.Outcome != removal.NoOutcome {
				pairs = append(pairs, "outcome", c.Outcome.String())
			}
			s.sample(name, label(pairs...), float64(c.Messages))
		}
	}
}

func writeUndeliverable(s *scrape, accounts []account, name, help string) {
	newTable(s, slices.DeleteFunc(slices.Clone(accounts), func(a account) bool { return a.UndeliverableAt == 0 }), account.labels).
		floats(gauge, name, help, func(a account) float64 { return float64(a.UndeliverableAt) / 1000 })
}
