package kafkaclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/record"
)

// Reading selects the part of a topic to read.
type Reading struct {
	Topic Topic
	// Group, if set, is the consumer group to join. The group assigns the partitions (with the
	// range assignor), and From applies only to partitions without a committed offset.
	Group string
	// From holds the first offset of each partition to read.
	From map[int32]int64
	// Until holds the offset to stop before in each partition. If nil, the read never ends.
	Until map[int32]int64
	// Idle, if set, is called after the records of each fetch, before their offsets are committed.
	Idle func() error
}

// Delivery is one record that was read.
type Delivery struct {
	record.Record
	Partition int32
	Epoch     record.Epoch
}

// Read calls fn for each record, in order within a partition, and skips transaction markers.
// It returns when every partition has reached its end, ctx is done, or fn returns an error.
// A Delivery is valid only until fn returns.
//
// In a group, the offsets of records passed to fn are committed every few seconds, before a
// rebalance, and at the end. If a commit is lost, the member does not pass these records to fn
// again, but another member may receive them.
//
// Read fails if the server refuses connections or has no leader for the timeout. It waits two
// to three times as long for a server that does not respond: the first timeout only detects
// the silence, and the partitions may have moved by then.
func (c *Client) Read(ctx context.Context, r Reading, fn func(*Delivery) error) error {
	// The consumer outlives ctx, so that it can commit and leave its group after Ctrl-C.
	lifetime, abort := context.WithCancel(context.WithoutCancel(ctx))
	defer abort()
	rd := &reader{Reading: r, client: c, fn: fn, wake: func() {}, delivered: map[int32]int64{}, committed: map[int32]int64{}}
	kafka, err := c.open(append(rd.options(), kgo.WithContext(lifetime))...)
	if err != nil {
		return err
	}
	defer kafka.Close()
	ctx, stopChecks := context.WithCancel(ctx)
	defer stopChecks()
	for done := false; !done && err == nil; kafka.AllowRebalance() {
		done, err = rd.poll(ctx, kafka)
	}
	if r.Group == "" {
		return err
	}
	time.AfterFunc(c.opts.Timeout, abort)
	if failed := translate(kafka.CommitMarkedOffsets(lifetime)); !rebalancing(failed) {
		err = cmp.Or(err, failed)
	}
	return err
}

// reader is the state of one Read.
type reader struct {
	Reading
	client *Client
	fn     func(*Delivery) error

	mu sync.Mutex // kgo calls the group callbacks on its own goroutines
	// positions holds the next offset of each unfinished partition. It is nil while a group
	// member waits for its assignment.
	positions map[int32]int64
	wake      func()    // interrupts the current poll
	failing   time.Time // start of the current series of retriable errors; zero if there is none

	// For each partition, rd.delivered holds the offset after the last record passed to fn, and
	// rd.committed holds the group's offset when the member last gave up the partition. Records
	// between the two offsets are fetched again after a rejoin, and skipped.
	delivered, committed map[int32]int64

	checking bool  // reader.check is running
	received bool  // records have arrived since the last check started
	silent   bool  // the last check timed out
	fatal    error // the error of a check, which ends the read
}

func (o *Options) isolationLevel() kgo.IsolationLevel {
	if o.ReadCommitted {
		return kgo.ReadCommitted()
	}
	return kgo.ReadUncommitted()
}

// options returns the consumer's configuration. Without a group it also sets the positions.
func (rd *reader) options() []kgo.Opt {
	opts := []kgo.Opt{
		kgo.RequestRetries(math.MaxInt32), kgo.RetryTimeout(rd.client.opts.Timeout),
		kgo.FetchMaxWait(fetchWait), kgo.FetchMaxBytes(fetchBytes), kgo.FetchMaxPartitionBytes(partitionBytes),
		kgo.FetchIsolationLevel(rd.client.opts.isolationLevel()), kgo.ConsumeResetOffset(kgo.NoResetOffset()),
		kgo.DisableFetchSessions(), kgo.KeepControlRecords(), // a range may end with a transaction marker
	}
	if rd.Group != "" {
		return append(opts,
			kgo.ConsumerGroup(rd.Group), kgo.ConsumeTopics(rd.Topic.Name), kgo.Balancers(kgo.RangeBalancer()),
			kgo.SessionTimeout(groupTimeout), kgo.RebalanceTimeout(groupTimeout), kgo.AutoCommitMarks(), kgo.BlockRebalanceOnPoll(),
			kgo.OnPartitionsAssigned(rd.assigned), kgo.AdjustFetchOffsetsFn(rd.start), kgo.OnPartitionsRevoked(rd.revoked),
			kgo.OnPartitionsLost(rd.lost))
	}
	rd.positions = map[int32]int64{}
	maps.Copy(rd.positions, rd.From)
	offsets := map[int32]kgo.Offset{}
	for n, offset := range rd.From {
		offsets[n] = kgo.NewOffset().At(offset)
	}
	return append(opts, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{rd.Topic.Name: offsets}))
}

func (rd *reader) assigned(_ context.Context, kafka *kgo.Client, partitions map[string][]int32) {
	kafka.ResumeFetchPartitions(partitions)
	if len(partitions[rd.Topic.Name]) == 0 { // for an empty assignment kgo does not call rd.start
		rd.reposition(map[int32]int64{})
	}
}

// start receives the committed offsets of the assigned partitions, and returns where to read.
func (rd *reader) start(_ context.Context, offsets map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
	positions := map[int32]int64{}
	rd.mu.Lock()
	for n, committed := range offsets[rd.Topic.Name] {
		positions[n] = committed.EpochOffset().Offset
		if positions[n] < 0 {
			positions[n] = rd.From[n]
		}
		offsets[rd.Topic.Name][n] = kgo.NewOffset().At(positions[n])
		if positions[n] < rd.committed[n] { // the group's offset was rewound since the member last had the partition
			delete(rd.delivered, n)
		}
	}
	rd.mu.Unlock()
	rd.reposition(positions)
	return offsets, nil
}

func (rd *reader) revoked(ctx context.Context, kafka *kgo.Client, partitions map[string][]int32) {
	_ = kafka.CommitMarkedOffsets(ctx) // if it fails, the next owner reads these records again
	rd.lost(ctx, kafka, partitions)
}

func (rd *reader) lost(_ context.Context, kafka *kgo.Client, _ map[string][]int32) {
	committed := kafka.CommittedOffsets()[rd.Topic.Name]
	rd.mu.Lock()
	defer rd.mu.Unlock()
	rd.positions = nil
	for n, at := range committed {
		rd.committed[n] = at.Offset
	}
}

func (rd *reader) reposition(positions map[int32]int64) {
	rd.mu.Lock()
	defer rd.mu.Unlock()
	rd.positions, rd.failing = positions, time.Time{}
	rd.wake()
}

// poll waits for one fetch and delivers its records, or reports that the read is done.
func (rd *reader) poll(ctx context.Context, kafka *kgo.Client) (done bool, err error) {
	wait, cancel := context.WithTimeout(ctx, idleCheck)
	defer cancel()
	rd.mu.Lock()
	rd.wake, done, err = cancel, rd.finish(kafka), rd.fatal
	rd.mu.Unlock()
	if done {
		return true, nil
	} else if err != nil {
		return false, cmp.Or(ctx.Err(), err)
	}
	fetches := kafka.PollFetches(wait)
	rd.mu.Lock()
	defer rd.mu.Unlock()
	switch err := fetches.Err0(); {
	case ctx.Err() != nil:
		return false, ctx.Err()
	case wait.Err() != nil && errors.Is(err, wait.Err()):
		if !errors.Is(err, context.Canceled) && !rd.checking {
			rd.checking, rd.received = true, false
			go rd.check(ctx, maps.Clone(rd.positions), rd.silent)
		}
		return false, nil
	}
	return false, cmp.Or(rd.deliver(ctx, kafka, fetches), rd.failure(ctx, fetches))
}

// finish stops fetching the partitions that have reached their end, and reports whether all have.
func (rd *reader) finish(kafka *kgo.Client) bool {
	for n, position := range rd.positions {
		if end, bounded := rd.Until[n]; bounded && position >= end {
			delete(rd.positions, n)
			kafka.PauseFetchPartitions(map[string][]int32{rd.Topic.Name: {n}})
		}
	}
	return rd.Until != nil && rd.positions != nil && len(rd.positions) == 0
}

// check runs when no records arrive, and finds the causes that kgo does not report. The server
// may be down or unable to read the records, which kgo would retry forever. Or compaction has
// removed the last records of the range, so that no record will ever move the position to the end.
//
// It runs on its own goroutine, so that a silent server does not delay the records of others.
func (rd *reader) check(ctx context.Context, from map[int32]int64, afterSilence bool) {
	var server kmsg.Requestor = bootstrap{rd.client.kafka}
	if afterSilence { // the silent server may be the bootstrap server
		server = rd.client.responsive(ctx)
	}
	found, err := rd.client.peek(ctx, server, rd.Topic, from, min(fetchWait, rd.client.opts.Timeout/8))
	rd.mu.Lock()
	defer rd.mu.Unlock()
	defer rd.wake()
	for n, p := range found {
		if position, reading := rd.positions[n]; reading && position == from[n] {
			rd.positions[n] = p.next
		}
	}
	rd.checking = false
	switch {
	case err == nil || rd.received && retriable(err):
		rd.silent = false
	case timedOut(err) && !afterSilence:
		rd.silent = true
	default:
		rd.fatal = err
	}
}

// deliver passes the fetched records to fn and marks them for the next commit.
func (rd *reader) deliver(ctx context.Context, kafka *kgo.Client, fetches kgo.Fetches) (err error) {
	var d Delivery
	last, times := map[int32]*kgo.Record{}, exactTimestamps{client: rd.client, topic: rd.Topic}
	for records := fetches.RecordIter(); err == nil && !records.Done(); {
		r := records.Next()
		if _, reading := rd.positions[r.Partition]; !reading {
			continue
		}
		rd.positions[r.Partition], rd.failing, rd.received = r.Offset+1, time.Time{}, true
		if end, bounded := rd.Until[r.Partition]; r.Attrs.IsControl() || bounded && r.Offset >= end {
			continue
		}
		if rd.Group != "" && r.Offset < rd.delivered[r.Partition] {
			last[r.Partition] = r
			continue
		}
		d.Partition, d.Epoch, d.Offset = r.Partition, record.Epoch(r.LeaderEpoch), record.Offset(r.Offset)
		d.Key, d.Value = r.Key, r.Value
		if d.Timestamp, err = times.of(ctx, r); err != nil {
			break
		}
		d.Headers.Reset()
		for _, h := range r.Headers {
			d.Headers.Add(h.Key, h.Value)
		}
		err, last[r.Partition] = rd.fn(&d), r
	}
	for n, r := range last {
		rd.delivered[n] = max(rd.delivered[n], r.Offset+1)
	}
	if rd.Idle != nil {
		if err := rd.Idle(); err != nil {
			return err
		}
	}
	kafka.MarkCommitRecords(slices.Collect(maps.Values(last))...)
	return err
}

// failure returns the first fetch error that is not retriable, or that has persisted for the
// whole timeout.
func (rd *reader) failure(ctx context.Context, fetches kgo.Fetches) (final error) {
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		_, truncated := errors.AsType[*kgo.ErrDataLoss](p.Err) // kgo continues after the truncation
		if p.Err == nil || truncated || final != nil {
			return
		}
		err := translate(p.Err)
		if p.Topic != "" { // errors of the group have no topic
			err = fetchError(&p.FetchPartition, rd.positions[p.Partition])
		}
		patience := rd.client.opts.Timeout
		if timedOut(err) {
			patience *= 2
		}
		switch {
		case rebalancing(err): // kgo rejoins
		case !retriable(err):
			final = err
		case rd.failing.IsZero():
			rd.failing = time.Now()
		case time.Since(rd.failing) > patience:
			final = rd.client.explainOutage(ctx, err)
		}
	})
	return final
}

// fetchError describes the error of a partition that was fetched at offset.
func fetchError(p *kgo.FetchPartition, offset int64) error {
	err, kept := p.Err, ""
	if _, code := errors.AsType[*kerr.Error](err); code {
		err = translate(err)
	}
	if codeOf(err) == OffsetOutOfRange && p.HighWatermark >= 0 {
		kept = fmt.Sprintf(" (kept: %d to %d)", p.LogStartOffset, p.HighWatermark)
	}
	return fmt.Errorf("partition %d at offset %d%s: %w", p.Partition, offset, kept, err)
}

// rebalancing reports whether err only means that the member must rejoin its group.
func rebalancing(err error) bool {
	return slices.Contains([]Code{RebalanceInProgress, IllegalGeneration, UnknownMemberID}, codeOf(err))
}
