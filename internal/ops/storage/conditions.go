package storage

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/cluster/backup"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/store"
)

// failedReadTime is how long the check tier warns after a failed read from the bucket.
const failedReadTime = 5 * time.Minute

// StalledRead describes a read that has failed.
func StalledRead(f *shard.FailedRead) string {
	return fmt.Sprintf("readers of %s, are stalled at offset %d: %v", f.Partition.Describe(), f.Offset, f.Err)
}

func (f *tierFacts) conditions() []health.Condition {
	node := health.ConditionList{Object: health.NodeObject(f.node)}
	cluster := health.ConditionList{Object: health.WholeCluster}
	check := health.ConditionList{Object: health.Object{Kind: health.Check, Name: "tier"}}
	if f.Err != nil {
		node.Add(health.BucketFailing, "this node has been unable to use the bucket for %s, and %s: %v",
			f.FailingFor.Round(time.Second), f.diskForecast(), f.Err)
	}
	for _, text := range f.stalled {
		node.Add(health.BucketStallsReaders, "%s", text)
	}
	if age := f.now.Sub(f.reads.LastErrorAt); len(f.stalled) == 0 && f.reads.LastError != nil && age < failedReadTime {
		node.Add(health.BucketFailing, "a read failed %s ago: %v", age.Round(time.Second), f.reads.LastError)
	}
	if f.DeleteErr != nil {
		node.Add(health.BucketFailing, "objects that are no longer needed cannot be deleted: %v", f.DeleteErr)
	}
	switch {
	case f.NextURL == "":
	case f.ChangeErr != nil:
		cluster.Add(health.BucketChangePending, "tier.url %s is not in effect yet: %v", f.NextURL, f.ChangeErr)
	case len(f.Confirmed) == 0:
		cluster.Add(health.BucketChangePending, "tier.url %s is not in effect yet: the nodes are checking the bucket", f.NextURL)
	default:
		cluster.Add(health.BucketChangePending, "tier.url %s is not in effect yet: every node must run and accept it (so far: %v)",
			f.NextURL, f.Confirmed)
	}
	if len(f.Unknown) > 0 {
		check.Add(health.Unknown, "the figures lack the objects of shards that did not answer (%d, such as shard %d): see 'polylog cluster status'", len(f.Unknown), f.Unknown[0])
	}
	if len(f.stopped) > 0 {
		cluster.Add(health.TimelineShared, "two clusters have used timeline %s, so nothing is deleted there: run 'polylog tier take-over' on the cluster that you keep",
			strings.Join(timelineNames(f.stopped), ", "))
	}
	for _, id := range f.disowned {
		if slices.Contains(f.Former, id) {
			cluster.Add(health.TimelineShared, "another cluster owns timeline %[1]s, and may delete tiered records that this cluster still needs: "+
				"to keep this cluster instead, stop the other and run 'polylog tier take-over --timeline %[1]s'", timelineName(id))
		}
	}
	if f.finding != "" {
		cluster.Add(health.TierDamaged, "%s", f.finding)
	}
	return slices.Concat(node.All, cluster.All, check.All)
}

// diskForecast says how long the disk lasts if the outage continues. It assumes that every appended
// byte stays, although retention and eviction may free space.
func (f *tierFacts) diskForecast() string {
	const week = 7 * 24 * time.Hour
	room := f.disk.Free - min(f.disk.Free, f.disk.FullBelow)
	switch {
	case f.disk.State == store.DiskFull, f.disk.Total > 0 && room == 0: // a failed write can precede the threshold
		return "its disk is full"
	case f.disk.Total == 0 || f.AppendedMeanwhile == 0:
		return "new records stay on its disk"
	}
	left := float64(f.FailingFor) * float64(room) / float64(f.AppendedMeanwhile)
	if left > float64(week) {
		return "at this write rate its disk lasts more than a week"
	}
	return fmt.Sprintf("at this write rate its disk lasts about %s", time.Duration(left).Round(time.Second))
}

// BackupConditions goes by the age of the oldest change that is in no cut. The age of the newest
// cut says nothing, because an idle cluster creates none.
func BackupConditions(b *apitypes.Backup, s *backup.Status) []health.Condition {
	c := health.ConditionList{Object: health.WholeCluster}
	if !b.Enabled {
		if b.Error != "" {
			c.Add(health.BackupFailing, "%s", b.Error)
		}
		return c.All
	}
	if s.Inspecting {
		c.Add(health.ClusterPaused, "%v", backup.ErrInspecting)
		return c.All
	}
	if s.Foreign != "" {
		c.Add(health.BackupFailing, "%s", s.Foreign)
	}
	if b.Paused {
		c.Add(health.ClusterPaused, "the cluster was restored: jobs, shovels, federation, retention and expiry are paused until 'polylog backup resume', "+
			"which deletes the records that have passed their retention")
		c.Add(health.ClusterPaused, "%s", ReusedOffsets(OffsetsFile+", in the data folder of the node that has restored the backup"))
	}
	switch {
	case b.Overdue:
		c.Add(health.BackupBehind, "the changes of the last %s are in no cut", (time.Duration(b.BehindMs) * time.Millisecond).Round(time.Second))
	case b.Cuts == 0:
		c.Add(health.BackupBehind, "the first cut is not complete yet")
	}
	if b.Error != "" {
		c.Add(health.BackupFailing, "the backup fails while %s", b.Error)
	}
	switch {
	case errors.Is(s.Err, backup.ErrKey): // the failure says it
	case s.KeyErr != nil:
		c.Add(health.BackupFailing, "the backup stops whenever this node leads it: %v", s.KeyErr)
	case !b.Encrypted:
		c.Add(health.BackupUnencrypted, "password hashes and the cluster's keys are not encrypted in the bucket: set backup.key-file")
	}
	return c.All
}
