package job

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/record"
)

// Dump describes the jobs for `polylog debug jobs`: a line for each job and for each task.
func (s *Snapshot) Dump() string {
	var b strings.Builder
	for _, j := range s.jobs {
		fmt.Fprintf(&b, "job %d tenant=%q kind=%q name=%q revision=%d owner=%q spec=%dB reads=%q writes=%q %s",
			j.ID, j.Tenant, j.Kind, j.Name, j.Revision, j.Owner.Name, len(j.Spec), j.Reads, j.Writes, j.State)
		if j.State == Failed {
			fmt.Fprintf(&b, " %q", j.Failure)
		}
		if j.Owner.Deleted {
			b.WriteString(" owner-deleted")
		}
		for i, t := range j.Tasks {
			fmt.Fprintf(&b, "\n  task %d shard=%d stage=%d changelog=%t", i, t.Home, t.Stage, t.Changelog)
			for _, in := range t.Sources {
				fmt.Fprintf(&b, " source=%d/%d@%d", in.Topic, in.Partition, in.Start)
			}
		}
		b.WriteByte('\n')
	}
	return b.String()
}

// Dump describes the tasks and receipts for `polylog debug jobs`.
func (s *Tasks) Dump() string {
	var b strings.Builder
	for _, k := range s.Keys() {
		p := s.tasks[k]
		fmt.Fprintf(&b, "task %s epoch=%d sequence=%d offsets=%v position=%dB counters=%v lost=%d flushed=%d/%d",
			k, p.Epoch, p.Sequence, p.Offsets, len(p.Position), p.Counters, p.Lost, p.Flushed, p.FlushAsked)
		if p.LastError != "" {
			fmt.Fprintf(&b, " error=%q", p.LastError)
		}
		if p.Retired {
			b.WriteString(" retired")
		}
		if p.Changelog != 0 {
			fmt.Fprintf(&b, "\n  changelog %s", partitionName(p.Changelog))
		}
		for _, in := range p.Inboxes {
			fmt.Fprintf(&b, "\n  inbox %s from task %d", partitionName(in.Partition), in.Sender)
		}
		for _, o := range p.Outboxes {
			fmt.Fprintf(&b, "\n  outbox %s to %s", partitionName(o.Partition), o.Target)
		}
		b.WriteByte('\n')
	}
	for _, target := range slices.Sorted(maps.Keys(s.receipts)) {
		for _, outbox := range slices.Sorted(maps.Keys(s.receipts[target])) {
			fmt.Fprintf(&b, "receipt: %s expects offset %d of %s\n", partitionName(target), s.receipts[target][outbox], partitionName(outbox))
		}
	}
	return b.String()
}

// String names the target for operators.
func (t Target) String() string {
	if t.IsInbox() {
		return fmt.Sprintf("task %d in shard %d", t.Task, t.Shard)
	}
	return fmt.Sprintf("partition %d in shard %d", t.Partition, t.Shard)
}

// partitionName returns a partition's id, or "h<shard>.<number>" for a hidden partition.
func partitionName(id record.PartitionID) string {
	if !id.Hidden() {
		return fmt.Sprint(uint64(id))
	}
	shard, number := id.HiddenParts()
	return fmt.Sprintf("h%d.%d", shard, number)
}
