package shard

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/dedup"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/store"
)

// recordingStore is a store that records the shard's calls.
type recordingStore struct {
	runs      []store.Run
	logStarts map[record.PartitionID]record.Offset
	drops     []record.PartitionID
	health    store.Health

	compactions map[record.PartitionID]compactionNote
}

type compactionNote struct {
	at  record.Index
	how *store.Compaction
}

func (n *recordingStore) AddRuns(_ record.ShardID, _ record.Index, runs []store.Run) {
	n.runs = append(n.runs, runs...)
}

func (n *recordingStore) SetLogStart(_ record.ShardID, _ record.Index, p record.PartitionID, _ uint8, o record.Offset) {
	n.logStarts[p] = o
}

func (n *recordingStore) SetCompaction(_ record.ShardID, i record.Index, p record.PartitionID, c *store.Compaction) {
	if n.compactions == nil {
		n.compactions = map[record.PartitionID]compactionNote{}
	}
	n.compactions[p] = compactionNote{i, c}
}

func (n *recordingStore) SetSettled(record.ShardID, record.PartitionID, store.Settled) {}

func (n *recordingStore) NoteSettled(int64) {}

func (n *recordingStore) PagesBetween(record.ShardID, []byte, []byte, func(key, value []byte) error) error {
	return nil
}

func (n *recordingStore) SetEnd(record.PartitionID, record.Offset) {}

func (n *recordingStore) DropPartition(_ record.ShardID, _ record.Index, p record.PartitionID) {
	n.drops = append(n.drops, p)
}

func (n *recordingStore) Read(*store.Result, record.PartitionID, record.Offset, record.Offset, int, bool) error {
	return store.ErrNoPartition
}

func (n *recordingStore) FindTime(record.PartitionID, record.Offset, record.Offset, int64) (store.Found, bool, error) {
	return store.Found{}, false, nil
}

func (n *recordingStore) FindID(_ record.PartitionID, _, limit record.Offset, _ record.EntryID) (record.Offset, error) {
	return limit, nil
}

func (n *recordingStore) Format() uint32 { return 1 }

func (n *recordingStore) RaiseFormat(uint32) error { return nil }

func (n *recordingStore) FindMarkers(record.PartitionID, record.Offset, record.Offset) ([]record.Offset, error) {
	return nil, nil
}

func (*recordingStore) SetLocalStart(record.ShardID, record.Index, record.PartitionID, record.Offset) {
}

func (*recordingStore) LocalStart(record.PartitionID) record.Offset { return 0 }

func (*recordingStore) LocalBytes(record.PartitionID, record.Offset, record.Offset) int64 { return 0 }

func (n *recordingStore) FindMaxTime(record.PartitionID, record.Offset, record.Offset) (store.Found, bool, error) {
	return store.Found{}, false, nil
}

func (n *recordingStore) Health() store.Health { return n.health }

// fixture is a shard without a log: entries are encoded and applied by hand.
type fixture struct {
	t     testing.TB
	s     *Shard
	store *recordingStore
	now   record.LogTime
	index record.Index
	// body is the body of the last entry.
	body []byte
}

// entryBase is the position of the body within a fixture's entries.
const entryBase = 10

// newFixture returns a shard with partitions 1 to 3 under the default settings.
func newFixture(tb testing.TB, config ...topic.Config) *fixture {
	tb.Helper()
	x := &fixture{t: tb, store: &recordingStore{logStarts: map[record.PartitionID]record.Offset{}}, now: 1_000_000}
	c := clock.NewVirtual(time.UnixMilli(int64(x.now)))
	n := NewNode(NodeOptions{
		ID: 1, Clock: c, Store: x.store, InFlight: 1 << 30, LeaderChanged: func(record.ShardID, bool, record.NodeID) {},
	})
	x.s = newShard(n, 1)
	settings, err := topic.NewSettings(config)
	if err != nil {
		tb.Fatal(err)
	}
	x.define(1, settings, 1, 2, 3)
	return x
}

func (x *fixture) define(r topic.Revision, settings *topic.Settings, ids ...record.PartitionID) {
	x.t.Helper()
	d := topic.Definition{Topic: 1, Revision: r, Settings: settings, Dropped: settings == nil}
	for _, id := range ids {
		d.Partitions = append(d.Partitions, topic.PartitionDefinition{ID: id, FirstEpoch: 3})
	}
	cmd := topic.Define{After: r - 1, Revision: r, Topics: []topic.Definition{d}}
	x.command(KindTopic, cmd.AppendTo(nil), nil)
}

func (x *fixture) command(kind Kind, body []byte, done func(any, error)) {
	x.t.Helper()
	if done == nil {
		done = func(_ any, err error) {
			if err != nil {
				x.t.Fatal(err)
			}
		}
	}
	x.entry(&Command{node: x.s.node, kind: kind, body: body, done: done})
}

// entry encodes and applies proposals as one entry.
func (x *fixture) entry(batch ...replica.Proposal) {
	x.t.Helper()
	x.index++
	x.body = x.s.Encode(nil, x.now, batch)
	x.s.Apply(x.raft(x.body), batch)
	for _, p := range batch {
		p.Done(nil)
	}
}

func (x *fixture) raft(body []byte) replica.Entry {
	return replica.Entry{Index: x.index, Term: 3, Now: x.now, Data: body, Base: entryBase}
}

// batchOf builds a batch of n records; producer < 0 is none.
func batchOf(tb testing.TB, n int, producer int64, seq int32) []byte {
	tb.Helper()
	var b record.Builder
	h := record.Template(record.None)
	if producer >= 0 {
		h.ProducerID, h.ProducerEpoch, h.BaseSequence = producer, 0, seq
	}
	b.Reset(h)
	for i := range n {
		b.Add(record.Record{Timestamp: 500, Key: []byte{byte(i)}, Value: fmt.Appendf(nil, "p%d s%d", producer, seq+int32(i))})
	}
	batch, err := b.AppendTo(nil)
	if err != nil {
		tb.Fatal(err)
	}
	return batch
}

// propose returns an append whose results are set when it is applied.
func (x *fixture) propose(id record.PartitionID, batch []byte) *Append {
	a := &Append{Batch: batch, Done: func(*Append) {}, Base: -1, LogAppendTime: -1, LogStartOffset: -1}
	p := x.s.parts[id]
	if p == nil {
		p = &Partition{id: id, shard: x.s}
	}
	a.proposal = appendProposal{owner: a, partition: p, batch: batch}
	return a
}

// all applies appends as one entry.
func (x *fixture) all(appends ...*Append) {
	x.t.Helper()
	batch := make([]replica.Proposal, len(appends))
	for i, a := range appends {
		batch[i] = &a.proposal
	}
	x.entry(batch...)
}

// checkBytes compares a run with the bytes it points to.
func (x *fixture) checkBytes(r store.Run, want ...[]byte) {
	x.t.Helper()
	got := x.body[r.Pos-entryBase:][:r.Len]
	if !slices.Equal(got, slices.Concat(want...)) {
		x.t.Errorf("run %+v does not point at its batches", r)
	}
}

func TestAppendsOfAPartitionBecomeOneRun(t *testing.T) {
	x := newFixture(t)
	b := [][]byte{batchOf(t, 2, -1, 0), batchOf(t, 1, -1, 0), batchOf(t, 3, -1, 0), batchOf(t, 1, -1, 0)}
	appends := []*Append{x.propose(2, b[0]), x.propose(1, b[1]), x.propose(2, b[2]), x.propose(1, b[3])}
	x.all(appends...)
	if len(x.store.runs) != 2 {
		t.Fatalf("%d runs, want one per partition: %+v", len(x.store.runs), x.store.runs)
	}
	two, one := x.store.runs[0], x.store.runs[1]
	if two.Partition != 2 || two.Base != 0 || two.Last != 4 || two.Epoch != 3 || two.LogTime != x.now || two.MaxTimestamp != 500 {
		t.Errorf("run of partition 2: %+v", two)
	}
	if one.Partition != 1 || one.Base != 0 || one.Last != 1 {
		t.Errorf("run of partition 1: %+v", one)
	}
	x.checkBytes(two, b[0], b[2])
	x.checkBytes(one, b[1], b[3])
	for i, want := range []record.Offset{0, 0, 2, 1} {
		if a := appends[i]; a.Err != nil || a.Base != want || a.LogAppendTime != -1 || a.LogStartOffset != 0 {
			t.Errorf("append %d: base %d time %d err %v, want base %d", i, a.Base, a.LogAppendTime, a.Err, want)
		}
	}
	p := x.s.parts[2]
	if p.LastReplica().HighWatermark() != 5 || p.LastReplica().LastStable() != 5 || p.LastReplica().Size() != int64(len(b[0])+len(b[2])) {
		t.Errorf("published: high %d stable %d size %d", p.LastReplica().HighWatermark(), p.LastReplica().LastStable(), p.LastReplica().Size())
	}
	x.all(x.propose(2, b[0]))
	if r := x.store.runs[2]; r.Base != 5 || r.FirstID.Compare(two.FirstID) <= 0 {
		t.Errorf("next run: %+v after %+v", r, two)
	}
}

func TestDuplicatesInsideAnEntry(t *testing.T) {
	x := newFixture(t)
	first, second, third := batchOf(t, 2, 7, 0), batchOf(t, 2, 7, 2), batchOf(t, 1, 7, 4)
	other := batchOf(t, 1, -1, 0)
	appends := []*Append{
		x.propose(1, first), x.propose(1, first), x.propose(1, second), x.propose(1, other),
		x.propose(1, batchOf(t, 1, 7, 9)), x.propose(1, third), x.propose(1, first),
	}
	x.all(appends...)
	for i, want := range []record.Offset{0, 0, 2, 4, -1, 5, 0} {
		if a := appends[i]; a.Base != want {
			t.Errorf("append %d: base %d, want %d (%v)", i, a.Base, want, a.Err)
		}
	}
	if err := appends[4].Err; !errors.Is(err, dedup.ErrOutOfOrder) {
		t.Errorf("a gap in the sequence: %v", err)
	}
	if n := len(x.store.runs); n != 3 {
		t.Fatalf("%d runs, want 3: around the duplicate and the gap", n)
	}
	x.checkBytes(x.store.runs[0], first)
	x.checkBytes(x.store.runs[1], second, other)
	x.checkBytes(x.store.runs[2], third)
	again := x.propose(1, second)
	x.all(again)
	if again.Base != 2 || again.Err != nil || len(x.store.runs) != 3 {
		t.Errorf("a duplicate in a later entry: base %d, %v, %d runs", again.Base, again.Err, len(x.store.runs))
	}
}

func TestLogAppendTimeIsStampedByTheLeader(t *testing.T) {
	x := newFixture(t, topic.Config{Name: "message.timestamp.type", Value: "LogAppendTime"})
	batch := batchOf(t, 2, 7, 0)
	a := x.propose(1, batch)
	x.all(a)
	if a.LogAppendTime != int64(x.now) || x.store.runs[0].MaxTimestamp != int64(x.now) {
		t.Errorf("answered %d, run has %d, log time is %d", a.LogAppendTime, x.store.runs[0].MaxTimestamp, x.now)
	}
	r := x.store.runs[0]
	h, err := record.Validate(x.body[r.Pos-entryBase:][:r.Len], record.Checks{})
	if err != nil || !h.LogAppendTime() || h.MaxTimestamp != int64(x.now) {
		t.Errorf("stored: %v, %v", h, err)
	}
	if h, _ := record.ParseHeader(batch); h.LogAppendTime() {
		t.Error("the caller's bytes were written to")
	}
	stamped := a.LogAppendTime
	x.now += 5000
	again := x.propose(1, batch)
	x.all(again)
	if again.LogAppendTime != stamped || again.Base != 0 {
		t.Errorf("a duplicate must be answered as its first copy was: %d, %d", again.Base, again.LogAppendTime)
	}
}

func TestAppendToWhatIsNotThere(t *testing.T) {
	x := newFixture(t)
	gone, here := x.propose(99, batchOf(t, 1, -1, 0)), x.propose(1, batchOf(t, 1, -1, 0))
	x.all(gone, here)
	if !errors.Is(gone.Err, topic.ErrUnknownPartition) || gone.Base != -1 || here.Err != nil || here.Base != 0 {
		t.Errorf("gone: %v, here: %d %v", gone.Err, here.Base, here.Err)
	}
	if len(x.store.runs) != 1 || x.store.runs[0].Partition != 1 {
		t.Errorf("runs: %+v", x.store.runs)
	}
	p := x.s.parts[1]
	x.define(2, nil, 1, 2, 3)
	if !slices.Equal(x.store.drops, []record.PartitionID{1, 2, 3}) || p.Settings() != nil || len(x.s.parts) != 0 {
		t.Errorf("dropped %v, settings %v", x.store.drops, p.Settings())
	}
	for leads, want := range map[bool]error{false: replica.ErrNotLeader, true: topic.ErrUnknownPartition} {
		x.s.leads.Store(leads)
		refused := &Append{Batch: batchOf(t, 1, -1, 0), Done: func(*Append) {}}
		p.Append(refused)
		if !errors.Is(refused.Err, want) {
			t.Errorf("append to a dropped partition, leader %v: %v, want %v", leads, refused.Err, want)
		}
	}
}

func TestCommandsKeepTheirPlaceAmongAppends(t *testing.T) {
	x := newFixture(t)
	before, after := x.propose(1, batchOf(t, 4, -1, 0)), x.propose(1, batchOf(t, 1, -1, 0))
	del := topic.DeleteRecords{Partition: 1, Before: -1}
	var deleted error
	cmd := &Command{node: x.s.node, kind: KindTopic, body: del.AppendTo(nil), done: func(_ any, err error) { deleted = err }}
	x.entry(&before.proposal, cmd, &after.proposal)
	if deleted != nil || x.store.logStarts[1] != 4 || x.s.parts[1].LastReplica().LogStartOffset() != 4 ||
		x.s.parts[1].LastReplica().HighWatermark() != 5 {
		t.Errorf("delete: %v, logStart %d, high %d", deleted, x.store.logStarts[1], x.s.parts[1].LastReplica().HighWatermark())
	}
	if before.Base != 0 || after.Base != 4 {
		t.Errorf("bases %d and %d", before.Base, after.Base)
	}
}

func TestAppendBehindADropInTheSameEntry(t *testing.T) {
	x := newFixture(t)
	before, after := x.propose(1, batchOf(t, 1, -1, 0)), x.propose(1, batchOf(t, 1, -1, 0))
	drop := topic.Define{After: 1, Revision: 2, Topics: []topic.Definition{{
		Topic: 1, Revision: 2, Dropped: true, Partitions: []topic.PartitionDefinition{{ID: 1}, {ID: 2}, {ID: 3}},
	}}}
	cmd := &Command{node: x.s.node, kind: KindTopic, body: drop.AppendTo(nil), done: func(any, error) {}}
	x.entry(&before.proposal, cmd, &after.proposal)
	if before.Err != nil || !errors.Is(after.Err, topic.ErrUnknownPartition) {
		t.Errorf("before the drop: %v, behind it: %v", before.Err, after.Err)
	}
	if len(x.store.runs) != 1 || len(x.store.drops) != 3 {
		t.Errorf("runs %+v, drops %v", x.store.runs, x.store.drops)
	}
}

func TestOneBodyManyTargets(t *testing.T) {
	x := newFixture(t)
	x.all(x.propose(2, batchOf(t, 3, -1, 0)))
	batch := batchOf(t, 2, 7, 0)
	body := appendTargets(BeginCommand([]byte{BodyVersion}, KindAppend), Target{1, 0}, Target{2, 4}, Target{99, 0}, Target{3, 0})
	body = append(body, batch...)
	EndCommand(body, 1)
	x.index++
	x.body, x.store.runs = body, nil
	x.s.Apply(x.raft(body), nil)
	if len(x.store.runs) != 3 {
		t.Fatalf("runs: %+v", x.store.runs)
	}
	for i, want := range []struct {
		p        record.PartitionID
		priority uint8
		base     record.Offset
	}{{1, 0, 0}, {2, 4, 3}, {3, 0, 0}} {
		r := x.store.runs[i]
		if r.Partition != want.p || r.Priority != want.priority || r.Base != want.base {
			t.Errorf("run %d: %+v", i, r)
		}
		x.checkBytes(r, batch)
	}
}

func TestKindsOfRecordsDoNotShareARun(t *testing.T) {
	x := newFixture(t)
	plain, transactional := batchOf(t, 1, -1, 0), batchOf(t, 1, 5, 0)
	transactional[22] |= 1 << 4 // the attributes' low byte
	enlist := Mark{Producer: 5, Number: 1, Partitions: []record.PartitionID{1}}
	x.command(KindMark, enlist.AppendTo(nil), nil)
	x.all(x.propose(1, plain), x.propose(1, transactional), x.propose(1, plain))
	if len(x.store.runs) != 3 {
		t.Fatalf("%d runs: %+v", len(x.store.runs), x.store.runs)
	}
	for i, want := range []store.RunFlags{0, store.Transactional, 0} {
		if x.store.runs[i].Flags != want || x.store.runs[i].Base != record.Offset(i) {
			t.Errorf("run %d: %+v", i, x.store.runs[i])
		}
	}
}

func TestReplayGivesTheSameRuns(t *testing.T) {
	x, y := newFixture(t), newFixture(t)
	for i := range 20 {
		var appends []*Append
		for j := range i % 5 {
			appends = append(appends, x.propose(record.PartitionID(1+(i+j)%3), batchOf(t, 1+j, int64(j%2)-1, int32(i))))
		}
		x.all(appends...)
		y.index, y.now = x.index, x.now
		y.s.Apply(x.raft(x.body), nil)
		x.now += 7
	}
	if !slices.Equal(x.store.runs, y.store.runs) || len(x.store.runs) == 0 {
		t.Fatal("an entry meant something else where it was not proposed")
	}
}

func TestMalformedEntryStopsTheShard(t *testing.T) {
	x := newFixture(t)
	defer func() {
		if recover() == nil {
			t.Fatal("the shard went on")
		}
	}()
	x.s.Apply(x.raft([]byte{BodyVersion, 200, 0, 0, 0, 0}), nil)
}

func TestSteadyAppendsAllocateNothing(t *testing.T) {
	x := newFixture(t)
	appends := make([]*Append, 64)
	batch := make([]replica.Proposal, len(appends))
	for i := range appends {
		appends[i] = x.propose(record.PartitionID(1+i%3), batchOf(t, 1, -1, 0))
		batch[i] = &appends[i].proposal
	}
	var body []byte
	generation := func() {
		for _, a := range appends {
			a.proposal = appendProposal{owner: a, partition: a.proposal.partition, batch: a.Batch}
		}
		x.index++
		body = x.s.Encode(body[:0], x.now, batch)
		x.store.runs = x.store.runs[:0]
		x.s.Apply(x.raft(body), batch)
		for _, p := range batch {
			p.Done(nil)
		}
	}
	generation()
	if n := testing.AllocsPerRun(100, generation); n > 0 {
		t.Errorf("%v allocations per entry of 64 appends", n)
	}
}

// BenchmarkShard is the work of the loop for entries of 64 appends of 100 bytes
// to 12 partitions, without log and disk.
func BenchmarkShard(b *testing.B) {
	for _, idempotent := range []bool{false, true} {
		b.Run(fmt.Sprintf("idempotent=%v", idempotent), func(b *testing.B) {
			x := newFixture(b)
			appends := make([]*Append, 64)
			batch := make([]replica.Proposal, len(appends))
			for i := range appends {
				producer := int64(-1)
				if idempotent {
					producer = int64(i)
				}
				appends[i] = x.propose(record.PartitionID(1+i%3), batchOf(b, 1, producer, 0))
				batch[i] = &appends[i].proposal
			}
			var body []byte
			b.ReportAllocs()
			for b.Loop() {
				x.index++
				body = x.s.Encode(body[:0], x.now, batch)
				x.store.runs = x.store.runs[:0]
				x.s.Apply(x.raft(body), batch)
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/64, "ns/append")
		})
	}
}

// A publish skips a deleted queue. A publish to a queue that is visible before its shard
// has it must fail, whatever its position among the targets.
func TestPublishToAMissingQueue(t *testing.T) {
	const present, deleted, undefined = 1, 2, 9
	x := newFixture(t)
	x.define(2, nil, deleted)
	x.s.node.Handle(undefined, x.s)
	for _, c := range []struct {
		targets []Target
		want    error
	}{
		{[]Target{{Partition: deleted}}, nil},
		{[]Target{{Partition: present}, {Partition: deleted}}, nil},
		{[]Target{{Partition: undefined}}, errUndefined},
		{[]Target{{Partition: undefined}, {Partition: present}}, errUndefined},
		{[]Target{{Partition: present}, {Partition: undefined}}, errUndefined},
	} {
		by := &recordingPublisher{}
		x.entry(&appendProposal{
			partition: &Partition{id: c.targets[0].Partition, shard: x.s}, batch: batchOf(t, 1, -1, 0),
			publishState: publishState{publisher: by, info: BatchInfo{TTL: -1}, targets: c.targets},
		})
		if by.n != 1 || !errors.Is(by.err, c.want) {
			t.Errorf("%v: answered %d times, with %v; want %v", c.targets, by.n, by.err, c.want)
		}
		if (by.missing == 1) != (c.want == nil) {
			t.Errorf("%v: %d targets were reported as missing", c.targets, by.missing)
		}
	}
}

func (*recordingStore) Hold(record.PartitionID, record.Offset) *store.Hold { return new(store.Hold) }

func (*recordingStore) LogStart(record.PartitionID) record.Offset { return 0 }
