package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/mirrors"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// The controller looks for a restore after it has read something from the source, and before it applies that:
//
//  1. A source.Summarizer must prove that it still has every change up to the previous summary. The new summary
//     is committed first, so the proof also covers what an earlier controller has applied.
//  2. If the source may have restarted, each partition's last record is compared. That is the only sign that a
//     Kafka gives, and it covers the records that the copiers have appended since the previous summary. The
//     copiers compare them too, but the controller cannot know whether they have done so yet.

// verification is the part of the controller that notices a restore.
type verification struct {
	// compared has the partitions whose last record was compared while the source had these interruptions, and
	// the leader and epoch that they had then.
	compared      map[record.PartitionID]source.Partition
	interruptions uint64

	// counted is set once countMissing has looked at all topics.
	counted bool
	missing refresh
}

// verify sets r.verified if the checks could be made. If they have found a rollback, wentBack is true as well.
func (c *controller) verify(r *round, done func()) {
	ended := func(err error) {
		r.verified = err == nil
		c.report.outcome(verifying, err)
		done()
	}
	if !c.discovers() {
		ended(nil)
		return
	}
	c.readSummary(func(err error) {
		if err != nil {
			ended(err)
		} else {
			c.compareRecords(r, ended)
		}
	})
}

var (
	errWentBack    = errors.New("the source's definitions are not copied, because it has gone back")
	errInterrupted = errors.New("the source was interrupted while its definitions were read")
)

// confirmed is like then, for definitions that were read after verify. f gets an error if the source may have
// been restored in between.
func confirmed[T any](c *controller, f func(T, error)) func(T, error) {
	return then(c.task, func(read T, err error) {
		if err != nil {
			f(read, err)
			return
		}
		c.readSummary(func(err error) {
			w, watched := c.source.(source.Watcher)
			_, proves := c.source.(source.Summarizer)
			switch {
			case err != nil:
			case c.wentBack():
				err = errWentBack
			case !proves && watched && w.Interruptions() != c.interruptions:
				err = errInterrupted
			}
			f(read, err)
		})
	})
}

// readSummary is step 1.
func (c *controller) readSummary(done func(error)) {
	reader, ok := c.source.(source.Summarizer)
	if !ok {
		done(nil)
		return
	}
	reader.Summary(c.report.History, then(c.task, func(s source.Summary, err error) {
		if err != nil {
			done(err)
			return
		}
		c.report.History, c.report.Subjects = s.History, s.Subjects
		if s.Lost || s.Doubt != "" && !c.wentBack() {
			c.noteRollback(Rollback{At: c.rollbackTime(), Sign: s.Doubt, Uncertain: !s.Lost})
		}
		c.commitThen(func() { done(nil) })
	}))
}

// comparison is step 2 for one partition.
type comparison struct {
	topic Topic
	own   *shard.Partition
	// at has no leader if the source cannot describe the partition.
	at   source.Partition
	here mirrors.Position
	// want is the next fetch. It asks for the last record, and if that is gone for the end of its leader epoch.
	want source.Want
	// parted says how the source differs from the copy, or is nil.
	parted error
}

// compareRecords is step 2. It stops the topics that the source no longer continues.
func (c *controller) compareRecords(r *round, done func(error)) {
	w, ok := c.source.(source.Watcher)
	if !ok {
		done(nil)
		return
	}
	if n := w.Interruptions(); n != c.interruptions {
		c.compared, c.interruptions = nil, n
	}
	pending, from := c.uncompared(r), c.source
	if len(pending) == 0 {
		done(nil)
		return
	}
	ended := c.after(func(err error) {
		var parted []*comparison
		for _, x := range pending {
			if x.parted != nil {
				parted = append(parted, x)
			} else if err == nil {
				c.compared[x.own.ID()] = x.at
			}
		}
		c.stopParted(parted, func() { done(err) })
	})
	c.kind.Go(func() { ended(c.kind.compareLastRecords(context.Background(), from, pending)) }) // each call ends by itself
}

// uncompared returns the partitions that need a comparison, and keeps only the others in c.compared.
func (c *controller) uncompared(r *round) (pending []*comparison) {
	listed, before := byName(r.listed), c.compared
	c.compared = make(map[record.PartitionID]source.Partition, len(before))
	for _, t := range c.topics {
		there := listed[t.SourceName()]
		if there == nil || t.recreated(there) || !t.copying() || t.Note.DivergedFrom != "" {
			continue
		}
		for i, p := range t.Partitions {
			at := partitionOf(there, i)
			if was, ok := before[p.ID()]; ok && (was == at || at.Leader == source.NoLeader) {
				c.compared[p.ID()] = was
			} else {
				pending = append(pending, &comparison{topic: t, own: p, at: at})
			}
		}
	}
	return pending
}

// partitionOf returns a partition of the source, which has no leader if the source cannot describe it.
func partitionOf(t *source.Topic, number int) source.Partition {
	if t.Err != nil || number >= len(t.Partitions) {
		return source.Partition{Leader: source.NoLeader}
	}
	return t.Partitions[number]
}

// stopParted notes the rollback, and stops the topics. If that fails, the next round finds them again.
func (c *controller) stopParted(parted []*comparison, done func()) {
	at := c.rollbackTime()
	parted = slices.CompactFunc(parted, func(a, b *comparison) bool { return a.topic.ID == b.topic.ID })
	each(c.task, parted, func(x *comparison, ended func(error)) {
		c.noteRollback(truncation(x.topic, at))
		note := x.topic.Note
		note.Stopped, note.TruncatedAt = jobstate.ShortError(fmt.Sprintf("partition %d: %v", x.own.Number(), x.parted)), at
		x.topic.SetNote(c.broker, note, c.after(func(err error) {
			if err == nil {
				c.log().Warn("a mirror has stopped copying a topic", "topic", x.topic.Name, "reason", note.Stopped)
			}
			ended(nil)
		}))
	}, func(error) { done() })
}

// compareLastRecords makes the comparisons, with few fetches from each leader. It blocks.
func (k *Kind) compareLastRecords(ctx context.Context, from source.Source, all []*comparison) error {
	parts := make([]*shard.Partition, len(all))
	for i, x := range all {
		parts[i] = x.own
	}
	here, err := broker.AwaitValueContext(ctx, func(done func([]mirrors.Position, error)) { k.Broker.Mirrors.Positions(parts, done) })
	if err != nil {
		return err
	}
	byLeader := map[int32][]*comparison{}
	for i, x := range all {
		x.here, x.want = here[i], source.Want{Partition: x.at, Offset: here[i].End - 1, LastEpoch: source.NoEpoch}
		if x.here.End > 0 {
			byLeader[x.at.Leader] = append(byLeader[x.at.Leader], x)
		}
	}
	if leaderless := byLeader[source.NoLeader]; len(leaderless) > 0 {
		return leaderless[0].failure(errors.New("the source lacks it, or it has no leader there"))
	}
	for _, leader := range shard.SortedKeys(byLeader) {
		for left := byLeader[leader]; len(left) > 0; {
			if left, err = k.compareSome(ctx, from, left); err != nil {
				return err
			}
		}
	}
	return nil
}

// compareSome makes one fetch from a leader, and returns the comparisons that need another.
func (k *Kind) compareSome(ctx context.Context, from source.Source, all []*comparison) (left []*comparison, err error) {
	wants := make([]source.Want, len(all))
	for i, x := range all {
		wants[i] = x.want
	}
	results, err := broker.AwaitValueContext(ctx, func(done func([]source.Fetched, error)) { from.Fetch(wants, compareBytes, done) })
	if err != nil {
		return nil, all[0].failure(err)
	}
	advanced := false
	for i, x := range all {
		finished, err := k.judge(x, &results[i])
		if err != nil {
			return nil, x.failure(err)
		}
		advanced = advanced || finished || x.want != wants[i]
		if !finished {
			left = append(left, x)
		}
	}
	if !advanced {
		return nil, all[0].failure(errors.New("the source does not send the last copied record"))
	}
	return left, nil
}

// judge takes the result of x.want.
func (k *Kind) judge(x *comparison, f *source.Fetched) (finished bool, err error) {
	last := lastRecord{offset: x.here.End - 1, timestamp: x.here.LastTimestamp}
	switch {
	case errors.Is(f.Err, source.ErrTruncated):
		x.parted = f.Err
		return true, nil
	case f.Err != nil && !errors.Is(f.Err, source.ErrRemoved) && !errors.Is(f.Err, source.ErrUnreadable):
		return false, f.Err
	case x.want.Offset > last.offset:
		if f.Err == nil && f.High < x.here.End { // a new leader may not know yet what is committed
			return false, fmt.Errorf("it ends at offset %d at the source, and the copy at %d", f.High, x.here.End)
		}
		return true, nil
	case f.Err == nil && len(f.Batches) == 0 && f.Next <= last.offset && f.High > last.offset: // other partitions have filled the response
		return false, nil
	}
	if len(f.Batches) > 0 {
		own, err := k.Broker.Mirrors.Read(x.own, last.offset, source.NoEpoch, 1)
		if err != nil {
			return false, err
		}
		last.batch = own.Batches
	}
	switch found := last.compare(f.Batches, x.topic.compacted()); {
	case found == different:
		x.parted = last.mismatch()
	case found == unknown && f.High != x.here.End: // a fetch at the end would only wait
		x.want.Offset, x.want.LastEpoch = x.here.End, x.here.SourceEpoch
		return false, nil
	}
	return true, nil
}

func (x *comparison) failure(err error) error {
	return fmt.Errorf("only records are copied until partition %d of %q has been compared with the source's, or the topic is opened or deleted here: %w",
		x.own.Number(), x.topic.Name, err)
}
