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
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// divergedName returns the name of a topic that holds what a source has beyond a switch: NAME.diverged for the
// first save, NAME.2.diverged for the second. A name that is too long for that, or is no topic's name, is adapted
// and gets a checksum.
func divergedName(name string, save int) string {
	suffix := ".diverged"
	if save > 1 {
		suffix = fmt.Sprintf(".%d%s", save, suffix)
	}
	if topic.ValidateName(name+suffix) == nil {
		return name + suffix
	}
	end := fmt.Sprintf("-%08x%s", crc32.ChecksumIEEE([]byte(name)), suffix)
	return topic.Spelling(name[:min(len(name), topic.MaxNameLen-len(end))] + end)
}

// lastCopies returns, for each topic of the source, the last save of its diverged records, or else its copy.
func lastCopies(topics []Topic) map[source.Name]Topic {
	last := make(map[source.Name]Topic, len(topics))
	for _, t := range topics {
		if t.Note.Save >= last[t.SourceName()].Note.Save {
			last[t.SourceName()] = t
		}
	}
	return last
}

// Divergence is what a topic of the source has beyond its last copy.
type Divergence struct {
	source.Name
	// Records counts the offsets. It includes the transactions that a failover has aborted, since the source may
	// have committed them.
	Records int64
	// Unverified is set if the two may also differ below the switch.
	Unverified bool
	// Saved defines the topic that gets the records, which the mirror fills and then opens. It has no name if
	// there is nothing to save. Started is set if it exists already.
	Saved   metadata.NewTopic
	Started bool
}

// MeasureDiverged compares the chosen topics of the source with their open copies. After a switch of the whole
// mirror, that includes the topics that have no copy. It blocks, and changes nothing in either cluster.
func (k *Kind) MeasureDiverged(ctx context.Context, s *Status, chosen func(source.Name) bool) (found []Divergence, err error) {
	sel, err := s.Spec.selection()
	if err != nil {
		return nil, err
	}
	from, listed, err := k.dialAndList(ctx, s.Spec)
	if err != nil {
		return nil, err
	}
	defer from.Close()
	last := lastCopies(TopicsOf(k.Broker, s.Job.ID))
	for i := range listed {
		at := &listed[i]
		switch t := last[at.Name]; {
		case !chosen(at.Name), t.Topic == nil && (!s.Finished || !sel.topic(at.Name)):
		case t.Topic == nil || !t.Mirror.Phase.Closed():
			d, err := k.diverged(ctx, from, t, at)
			if err != nil {
				return nil, fmt.Errorf("topic %q: %w", shownName(at.Name), err)
			}
			d.Saved.Mirror.Job = uint64(s.Job.ID)
			found = append(found, d)
		case t.Note.Save > 0:
			found = append(found, Divergence{
				Name:    at.Name,
				Saved:   metadata.NewTopic{Name: t.Name, Partitions: int32(len(t.Partitions))},
				Started: true,
			})
		}
	}
	return found, nil
}

// diverged measures one topic, whose last copy t is zero if there is none. If the source's was recreated or
// truncated, the point at which the two have parted is unknown, and the whole topic counts.
func (k *Kind) diverged(ctx context.Context, from source.Source, t Topic, at *source.Topic) (d Divergence, err error) {
	if at.Err != nil {
		return d, at.Err
	}
	all, err := broker.AwaitValueContext(ctx, func(done func([]source.Ends, error)) { from.Ends(at.Partitions, done) })
	if err != nil {
		return d, err
	}
	e, err := endsOf(all)
	if err != nil {
		return d, err
	}
	var here []mirrors.Position
	e.parted = t.Topic == nil || t.parted(at)
	if !e.parted {
		here, err = broker.AwaitValueContext(ctx, func(done func([]mirrors.Position, error)) { k.Broker.Mirrors.Positions(t.Partitions, done) })
	}
	unverified := t.Note.Unverified
	for i := 0; err == nil && !e.parted && i < min(len(here), len(all)); i++ {
		var found likeness
		found, err = k.continues(ctx, from, &t, at.Partitions[i], all[i], &here[i])
		e.parted, unverified = found == different, unverified || found == unknown && t.Note.Save == 0 // a save may have no record
	}
	d = Divergence{Name: at.Name, Records: e.unsaved(here), Unverified: unverified && !e.parted}
	if d.Records > 0 || t.Topic == nil {
		d.Saved = divergedTopic(at, Note{DivergedFrom: at.Topic, Save: t.Note.Save + 1, Synced: true, Whole: e.parted})
	}
	return d, err
}

// divergedTopic returns the definition of NAME.diverged, without its job.
func divergedTopic(at *source.Topic, n Note) metadata.NewTopic {
	return metadata.NewTopic{
		Tenant: at.Tenant, Name: divergedName(at.Topic, n.Save), Partitions: int32(len(at.Partitions)), Replication: -1,
		Config: []topic.Config{{Name: retentionMs, Value: "-1"}},
		Mirror: topic.Mirror{Phase: topic.Copying, OwnRetention: true, Source: sourceID(at), Original: at.Topic, Note: n.encode()},
	}
}

// continues reports whether a partition of the source has the same records as its copy below the recorded end.
func (k *Kind) continues(
	ctx context.Context, from source.Source, t *Topic, p source.Partition, e source.Ends, here *mirrors.Position,
) (likeness, error) {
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
