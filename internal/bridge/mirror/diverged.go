package mirror

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/mirrors"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// DivergedName returns the name of the topic that holds what a source has beyond a switch: NAME.diverged.
// A name that is too long for that, or is no topic's name, is adapted and gets a checksum.
func DivergedName(name string) string {
	const suffix = ".diverged"
	if topic.ValidateName(name+suffix) == nil {
		return name + suffix
	}
	end := fmt.Sprintf("-%08x%s", crc32.ChecksumIEEE([]byte(name)), suffix)
	return topic.Spelling(name[:min(len(name), topic.MaxNameLen-len(end))] + end)
}

// divergedTopic returns the definition of NAME.diverged for a topic that has opened. The mirror copies
// into it what the source has beyond the recorded ends, or the whole topic, and then opens it.
func (t Topic) divergedTopic(at *source.Topic, whole bool) metadata.NewTopic {
	return metadata.NewTopic{
		Tenant: t.Tenant, Name: DivergedName(t.Name), Partitions: int32(len(at.Partitions)), Replication: -1,
		Config: []topic.Config{{Name: retentionMs, Value: "-1"}},
		Mirror: topic.Mirror{
			Job: t.Mirror.Job, Phase: topic.Copying, OwnRetention: true, Source: sourceID(at),
			Note: Note{DivergedFrom: t.Name, Synced: true, Whole: whole}.encode(),
		},
	}
}

// MeasureDiverged sets the LateRecords of open topics to the number of offsets that NAME.diverged
// would get, and returns the definitions of those topics by the id of NAME. The number includes the
// transactions that a failover has aborted, since the source may have committed them. Note.Unverified
// then says whether the two may also differ below the switch. It blocks, and changes nothing in either cluster.
func (k *Kind) MeasureDiverged(ctx context.Context, spec *Spec, topics []TopicStatus) (map[record.TopicID]metadata.NewTopic, error) {
	from, err := k.Dial(spec)
	if err != nil {
		return nil, err
	}
	defer from.Close()
	listed, err := broker.AwaitValueContext(ctx, func(done func([]source.Topic, error)) { from.Topics(nil, done) })
	if err != nil {
		return nil, err
	}
	named, copies := byName(listed), map[record.TopicID]metadata.NewTopic{}
	for i := range topics {
		t := &topics[i]
		at := named[t.sourceName()]
		if t.LateRecords = 0; at == nil { // a source that has lost the topic has nothing to save
			t.Note.Unverified = false
			continue
		}
		var whole bool
		if t.LateRecords, whole, err = k.diverged(ctx, from, &t.Topic, at); err != nil {
			return nil, fmt.Errorf("topic %q: %w", t.Name, err)
		}
		copies[t.ID] = t.divergedTopic(at, whole)
	}
	return copies, nil
}

// diverged measures one topic. If the source's was recreated or truncated, the point at which the two
// have parted is unknown, and the whole topic counts.
func (k *Kind) diverged(ctx context.Context, from source.Source, t *Topic, at *source.Topic) (n int64, whole bool, err error) {
	if at.Err != nil {
		return 0, false, at.Err
	}
	all, err := broker.AwaitValueContext(ctx, func(done func([]source.Ends, error)) { from.Ends(at.Partitions, done) })
	if err != nil {
		return 0, false, err
	}
	e, err := endsOf(all)
	if err != nil {
		return 0, false, err
	}
	here, err := broker.AwaitValueContext(ctx, func(done func([]mirrors.Position, error)) { k.Broker.Mirrors.Positions(t.Partitions, done) })
	whole = t.recreated(at)
	for i := 0; err == nil && !whole && i < min(len(here), len(all)); i++ {
		var found likeness
		found, err = k.continues(ctx, from, t, at.Partitions[i], all[i], &here[i])
		whole, t.Note.Unverified = found == different, t.Note.Unverified || found == unknown
	}
	if !whole {
		return e.lack(here, stable), false, err
	}
	t.Note.Unverified = false // nothing is left out
	for _, p := range all {
		n += int64(p.High - p.Start)
	}
	return n, true, err
}

// continues reports whether a partition of the source has the same records as its copy below the recorded end.
func (k *Kind) continues(ctx context.Context, from source.Source, t *Topic, p source.Partition, e source.Ends, here *mirrors.Position) (likeness, error) {
	switch {
	case e.High < here.End:
		return different, nil
	case e.Start >= here.End: // it has none of them
		return same, nil
	}
	own, err := k.Broker.Mirrors.Read(t.Partitions[p.Number], here.End-1, source.NoEpoch, 1)
	if err != nil {
		return unknown, err
	}
	last, found := lastRecord{here.End - 1, own.Batches, here.LastTimestamp}, unknown
	wants := []source.Want{{Partition: p, Offset: last.offset, LastEpoch: source.NoEpoch}}
	if e.High > here.End { // a fetch at the end would only wait
		wants = append(wants, source.Want{Partition: p, Offset: here.End, LastEpoch: here.SourceEpoch})
	}
	for _, w := range wants {
		results, err := broker.AwaitValueContext(ctx, func(done func([]source.Fetched, error)) { from.Fetch([]source.Want{w}, 1, done) })
		if err != nil {
			return unknown, err
		}
		switch f := &results[0]; {
		case errors.Is(f.Err, source.ErrTruncated):
			return different, nil
		case f.Err != nil && !errors.Is(f.Err, source.ErrRemoved): // the copying reports a gap
			return unknown, f.Err
		case w.Offset == last.offset:
			found = last.compare(f.Batches, t.compacted())
		}
	}
	return found, nil
}
