package brokertest

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/mirrors"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/group"
	"github.com/polylog-mq/polylog/internal/state/job"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

func (n *Node) mirror(config ...metadata.Config) *shard.Partition {
	n.tb.Helper()
	return n.CreateMirror(metadata.NewTopic{Name: "t", Config: config}).Partitions[0]
}

func (n *Node) openMirror(p *shard.Partition) {
	n.tb.Helper()
	if err := n.Ask(func(done func(error)) { n.Mirrors.Open(p.Topic(), true, done) }); err != nil {
		n.tb.Fatal(err)
	}
}

// reopened returns the node and the topic's partition after a crash, which replays the log, or after a
// restart, which loads a checkpoint.
func (n *Node) reopened(crash bool) (*Node, *shard.Partition) {
	n.tb.Helper()
	if crash {
		n = n.Crash(false)
		n.Settle()
	} else {
		n = n.Restart()
	}
	return n, n.Metadata.Topic("t").Partitions[0]
}

func foreign(base record.Offset, producer int64, values ...string) []byte {
	h := record.Template(record.None)
	h.Attributes |= 1 << 4 // transactional
	h.ProducerID, h.ProducerEpoch, h.BaseSequence = producer, 0, 0
	return Placed(base, build(h, values))
}

func foreignMarker(base record.Offset, producer int64, commit bool) []byte {
	batch, _ := shard.ControlBatch(&shard.Mark{Producer: producer, Commit: commit}, 0, 0)
	return Placed(base, batch)
}

func TestAMirrorKeepsOffsetsAndGaps(t *testing.T) {
	n := Start(t, Options{})
	p := n.mirror()
	a := n.NextCopy(p, Placed(100, Batch("a", "b")), Placed(102, Batch("c")), Placed(1<<40, Batch("d")))
	a.LogStart, a.End, a.SourceEpoch = 101, a.End+5, 77
	if err := n.AppendAt(a); err != nil {
		t.Fatal(err)
	}
	for _, crash := range []bool{true, false} {
		n, p = n.reopened(crash)
		n.want(p, "the copy", "100:k=a 101:k=b 102:k=c 1099511627776:k=d")
		if got := n.Values(p, 103); !slices.Equal(got, []string{"d"}) {
			t.Errorf("a reader that starts in the gap gets %v", got)
		}
		at := n.Position(p)
		if at.LogStart != 101 ||
			at.Copied != (topic.Copied{Started: true, End: a.End, Stable: a.End, SourceEpoch: 77, LastTimestamp: record.NoTimestamp}) {
			t.Errorf("the position is %+v", at)
		}
		if e := p.Replica().EpochAt(102); e < 0 || e > p.Epoch() {
			t.Errorf("the record has epoch %d, and the partition %d", e, p.Epoch())
		}
	}
}

func TestAMirrorOfAnEmptyPartition(t *testing.T) {
	n := Start(t, Options{})
	p := n.mirror()
	a := n.NextCopy(p)
	a.LogStart, a.End = 500, 500
	if err := n.AppendAt(a); err != nil {
		t.Fatal(err)
	}
	n, p = n.reopened(false)
	n.openMirror(p)
	if base := n.MustAppend(p, Batch("first")); base != 500 || p.Replica().LogStartOffset() != 500 {
		t.Fatalf("the first record has offset %d", base)
	}
	n.want(p, "after opening", "500:k=first")
}

func TestWhatAppendAtRefuses(t *testing.T) {
	n := Start(t, Options{})
	p := n.mirror()
	repeated := n.NextCopy(p, Placed(5, Batch("a")))
	if err := n.AppendAt(repeated); err != nil {
		t.Fatal(err)
	}
	deposed := n.NextCopy(p, Placed(6, Batch("b")))
	n.ClaimMirror(p)
	repeated.Epoch++
	damaged := n.NextCopy(p, Placed(6, Batch("b")))
	damaged.Batches[len(damaged.Batches)-2] ^= 1
	plain := n.Create("plain", 4).Partitions
	ordinary := n.NextCopy(p, Placed(6, Batch("b")))
	ordinary.Expected, ordinary.Partition = 0, plain[slices.IndexFunc(plain, func(o *shard.Partition) bool { return o.Shard() == p.Shard() })]
	for name, c := range map[string]struct {
		*mirrors.Append
		want error
	}{
		"a repeat":          {repeated, topic.ErrStale},
		"an old epoch":      {deposed, job.ErrFenced},
		"a damaged batch":   {damaged, record.ErrCorrupt},
		"an ordinary topic": {ordinary, topic.ErrStale},
		"an overlap":        {n.NextCopy(p, Placed(5, Batch("a", "b"))), record.ErrInvalid},
		"falling offsets":   {n.NextCopy(p, Placed(9, Batch("b")), Placed(7, Batch("c", "d", "e", "f"))), record.ErrInvalid},
	} {
		if err := n.AppendAt(c.Append); !errors.Is(err, c.want) {
			t.Errorf("%s: %v", name, err)
		}
	}
	late := n.NextCopy(p, Placed(6, Batch("b")))
	n.openMirror(p)
	if err := n.AppendAt(late); !errors.Is(err, topic.ErrStale) {
		t.Errorf("after opening: %v", err)
	}
	n.want(p, "after the refusals", "5:k=a")
}

func TestAMirrorRefusesOtherWriters(t *testing.T) {
	n := Start(t, Options{})
	p := n.mirror()
	n.Copy(p, Placed(0, Sequenced(7, 3, 0, "theirs")))
	x := n.transactor("x")
	refused := func(want error) {
		t.Helper()
		_, appended := n.Append(p, Batch("ours"))
		written := x.write(p, 0, "ours")
		_, grown := n.Grow("t", 2)
		deleted := n.Ask(func(done func(error)) {
			p.DeleteRecords(shard.NoClient, -1, func(_ record.Offset, err error) { done(err) })
		})
		for i, err := range []error{appended, written.Err, grown, deleted, p.CheckWrite(Batch("a dead letter"))} {
			if !errors.Is(err, want) {
				t.Errorf("write %d: %v, want %v", i, err, want)
			}
		}
	}
	refused(broker.ErrMirrored)
	if err := n.Ask(func(done func(error)) {
		n.Metadata.ChangeMirror(
			&topic.ChangeMirror{UUID: p.Topic().UUID, Job: 1, Phase: topic.Promoting},
			func(_ *shard.Topic, err error) { done(err) },
		)
	}); err != nil {
		t.Fatal(err)
	}
	refused(broker.ErrPromoting)
	n.openMirror(p)
	if _, err := n.Append(p, Sequenced(7, 0, 1, "second")); !errors.Is(err, broker.ErrPromoting) {
		t.Errorf("a second batch overtakes the refused first one: %v", err)
	}
	n.MustAppend(p, Sequenced(7, 0, 0, "first")) // the source's producer 7 is another one
	n.MustAppend(p, Sequenced(7, 0, 1, "second"))
	n.want(p, "after opening", "0:k=theirs 1:k=first 2:k=second")
}

func TestAMirrorDerivesTransactionsAndAbortsTheOpenOnes(t *testing.T) {
	n := Start(t, Options{})
	p := n.mirror()
	x := n.transactor("x")
	n.Copy(p, foreign(0, 50, "committed"), foreign(1, 51, "aborted"), foreignMarker(2, 50, true))
	if stable := n.Position(p).Stable; stable != 1 {
		t.Fatalf("the stable offset is %d", stable)
	}
	n.Copy(p, foreignMarker(3, 51, false), foreign(10, x.producer, "open"), Placed(11, Batch("plain")))
	n, p = n.reopened(false)
	if got := n.stable(p); !slices.Equal(got, []string{"committed"}) {
		t.Fatalf("before the failover a consumer reads %v", got)
	}
	n.openMirror(p)
	n.openMirror(p)
	x.write(p, 0, "ours")
	n.Settle()
	n.end(x, true)
	n.Settle()
	for _, crash := range []bool{true, false} {
		n, p = n.reopened(crash)
		if got := n.stable(p); !slices.Equal(got, []string{"committed", "plain", "ours"}) {
			t.Errorf("after the failover a consumer reads %v", got)
		}
		if at, m := n.Position(p), p.Topic().Mirror; at.End != 12 || at.Stable != 10 || m.Phase != topic.Opened || !m.FailedOver {
			t.Errorf("the recorded ends are %+v, of %+v", at, m)
		}
	}
}

func TestAMirrorsLogStart(t *testing.T) {
	for _, own := range []bool{false, true} {
		n := Start(t, Options{})
		p := n.CreateMirror(metadata.NewTopic{
			Name: "t", Config: []metadata.Config{{Name: "retention.ms", Value: "60000"}}, Mirror: topic.Mirror{OwnRetention: own},
		}).Partitions[0]
		var starts []record.Offset
		for _, base := range []record.Offset{10, 11} {
			a := n.NextCopy(p, Placed(base, Batch("a")))
			a.LogStart = base
			if err := n.AppendAt(a); err != nil {
				t.Fatal(err)
			}
			starts = append(starts, n.Position(p).LogStart)
		}
		n.Advance(2 * time.Minute)
		starts = append(starts, n.Position(p).LogStart)
		n.openMirror(p)
		n.Advance(time.Minute)
		starts = append(starts, n.Position(p).LogStart)
		if want := map[bool][]record.Offset{false: {10, 11, 11, 12}, true: {10, 10, 12, 12}}[own]; !slices.Equal(starts, want) {
			t.Errorf("own retention %v: the log starts are %v, want %v", own, starts, want)
		}
	}
}

func TestAMirrorIsCompacted(t *testing.T) {
	n := Start(t, Options{})
	p := n.mirror(
		metadata.Config{Name: "cleanup.policy", Value: "compact"}, metadata.Config{Name: "segment.ms", Value: "1000"},
		metadata.Config{Name: "min.cleanable.dirty.ratio", Value: "0.01"})
	zstd := record.Template(record.Zstd)
	n.Copy(p, Placed(3, n.keyed(zstd, "a=1", "b=1")), Placed(20, n.keyed(zstd, "a=2")))
	n.Advance(2 * time.Second)
	n.Copy(p, Placed(90, n.keyed(zstd, "roll=")))
	n.compact()
	n.want(p, "after compaction", "4:b=1 20:a=2")
}

func TestCopiedOffsetsNeverOverwriteAGroupInUse(t *testing.T) {
	n := Start(t, Options{})
	topic := n.mirror().Topic()
	copyTo := func(id string, o record.Offset) error {
		c := &group.Copy{
			Group:  id,
			Topics: []group.CommitTopic{{Topic: topic.ID, Name: "t", Partitions: []group.CommitPartition{{Offset: o, Epoch: 77}}}},
		}
		return n.Ask(func(done func(error)) { n.Groups.CopyOffsets(c, done) })
	}
	if err := errors.Join(copyTo("idle", 1), copyTo("joined", 1), copyTo("assigned", 1), n.commit("assigned", "", -1, topic, 5)); err != nil {
		t.Fatal(err)
	}
	leave := &group.Leave{Group: "joined", Members: []group.Leaver{{Member: n.member("joined")}}}
	if err := n.Ask(func(done func(error)) { n.Groups.LeaveGroup(leave, func(_ []error, err error) { done(err) }) }); err != nil {
		t.Fatal(err)
	}
	n, _ = n.reopened(false)
	for id, want := range map[string]record.Offset{"idle": 2, "joined": 1, "assigned": 5} {
		err := copyTo(id, 2)
		o := n.offset(id, topic.ID)
		if o.Offset != want || errors.Is(err, group.ErrMoved) != (id != "idle") || id != "assigned" && o.Epoch != -1 {
			t.Errorf("group %s has %+v after: %v", id, o, err)
		}
	}
}

func TestFilledOffsetsReplaceNone(t *testing.T) {
	n := Start(t, Options{})
	topic := n.mirror().Topic()
	n.member("joined")
	if err := n.commit("assigned", "", -1, topic, 5); err != nil {
		t.Fatal(err)
	}
	for id, want := range map[string]record.Offset{"joined": 2, "assigned": 5} {
		c := &group.Fill{
			Group:  id,
			Topics: []group.CommitTopic{{Topic: topic.ID, Name: "t", Partitions: []group.CommitPartition{{Offset: 2, Epoch: 77}}}},
		}
		err := n.Ask(func(done func(error)) { n.Groups.FillOffsets(c, done) })
		n, _ = n.reopened(true)
		if o := n.offset(id, topic.ID); err != nil || o.Offset != want || o.Epoch == 77 {
			t.Errorf("group %s has %+v after: %v", id, o, err)
		}
	}
}

// The entries that a source has deleted or trimmed before they were copied do not count, even if no state follows.
func TestMissingEntriesDoNotCount(t *testing.T) {
	n := Start(t, Options{})
	p := n.mirror()
	thinning := record.Thinning{Keep: func(r *record.Record) bool { return r.Offset == 20_001 }}
	thinned, _, _, err := thinning.Thin(nil, Placed(20_000, Batch("deleted", "b", "deleted")))
	if err != nil {
		t.Fatal(err)
	}
	a := n.NextCopy(p, Placed(0, Batch("a")), thinned)
	a.End, a.Origins = a.End+3, []mirrors.Origin{{ID: record.EntryID{Time: 1}}, {ID: record.EntryID{Time: 2}}}
	if err := n.AppendAt(a); err != nil {
		t.Fatal(err)
	}
	n.openMirror(p)
	for _, crash := range []bool{true, false} {
		n, p = n.reopened(crash)
		if c, err := p.CountEntries(shard.CountRequest{}, nil); err != nil || c.Len != 2 {
			t.Errorf("the copy of 2 entries has %d: %v", c.Len, err)
		}
	}
}
