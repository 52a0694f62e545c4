package queues

import (
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/store"
)

// fakeShard is a shard whose loop, log and records the test controls: there is no Raft group,
// no store and no goroutine. Only the state machine is real.
type fakeShard struct {
	*shard.Shard

	tb     testing.TB
	clock  *clock.Virtual
	queues *Queues
	q      *shardQueues

	posted   []func()
	proposed []replica.Proposal
	confirms []func(error)
	alone    bool
	sent     []sent // commands sent to other shards

	index  record.Index
	body   []byte // body of the last entry
	stored []storedRun
	letter uint64
}

// sent is a command for another shard that has not been answered.
type sent struct {
	to   record.ShardID
	kind shard.Kind
	body []byte
	done func(any, error)
}

type storedRun struct {
	run   store.Run
	bytes []byte
}

func (f *fakeShard) Post(fn func())               { f.posted = append(f.posted, fn) }
func (f *fakeShard) PostAfterCommitted(fn func()) { f.Post(fn) }
func (f *fakeShard) Expect(int)                   {}
func (f *fakeShard) LeadsAlone() bool             { return f.alone }
func (f *fakeShard) ConfirmLead(done func(error)) { f.confirms = append(f.confirms, done) }

func (f *fakeShard) RunRead(_ *shard.Partition, fn func()) { fn() }

func (f *fakeShard) Submit(p replica.Proposal)                      { f.proposed = append(f.proposed, p) }
func (f *fakeShard) ProposalDone(_ replica.Proposal, e error) error { return e }

func (f *fakeShard) Proposer(id record.ShardID) shard.Proposer { return proposer{f, id} }

func (f *fakeShard) ProposeOwn(kind shard.Kind, body []byte, done func(any, error)) {
	proposer{f, f.ID()}.ProposeOwn(kind, body, done)
}

// proposer collects the commands for a shard, so that the test decides their outcome.
type proposer struct {
	f  *fakeShard
	to record.ShardID
}

func (s proposer) Propose(_ shard.Client, kind shard.Kind, body []byte, done func(any, error)) {
	s.ProposeOwn(kind, body, done)
}

func (s proposer) ProposeOwn(kind shard.Kind, body []byte, done func(any, error)) {
	s.f.sent = append(s.f.sent, sent{s.to, kind, body, done})
}

// fakeStore records the runs that the state machine stores.
type fakeStore struct {
	shard.Storage // nil, so unexpected calls panic
	f             *fakeShard
}

func (fakeStore) Health() store.Health { return store.Health{} }

func (fakeStore) LogStart(record.PartitionID) record.Offset { return 0 }

func (s fakeStore) AddRuns(_ record.ShardID, _ record.Index, runs []store.Run) {
	for _, r := range runs {
		s.f.stored = append(s.f.stored, storedRun{r, slices.Clone(s.f.body[r.Pos:][:r.Len])})
	}
}

func (fakeStore) SetLogStart(record.ShardID, record.Index, record.PartitionID, uint8, record.Offset) {
}

func (fakeStore) SetSettled(record.ShardID, record.PartitionID, store.Settled) {}

// Read returns the stored runs, each of which holds one batch.
func (f *fakeShard) Read(dst *store.Result, p *shard.Partition, from, limit record.Offset, _ int) error {
	dst.Next = from
	for _, s := range f.stored {
		if s.run.Partition == p.ID() && s.run.Last >= from && s.run.Base < limit {
			b := slices.Clone(s.bytes)
			record.SetBaseOffset(b, s.run.Base)
			dst.Buffers, dst.Runs, dst.Next = append(dst.Buffers, b), append(dst.Runs, s.run), s.run.Last+1
		}
	}
	return nil
}

// The partitions of a fakeShard: the queue under test, and a dead-letter queue in another
// shard.
const (
	underTest = record.PartitionID(1)
	elsewhere = record.PartitionID(2)
)

// lead returns a shard that has just become leader, with a queue of the given settings.
func lead(tb testing.TB, change func(*QueueSettings)) (*fakeShard, *Queue) {
	tb.Helper()
	f := &fakeShard{tb: tb, clock: clock.NewVirtual(time.Unix(1000, 0)), alone: true}
	n := shard.NewNode(shard.NodeOptions{
		ID: 1, Clock: f.clock, Log: slog.New(slog.DiscardHandler), Store: fakeStore{f: f}, InFlight: 1 << 20,
		LeaderChanged: func(record.ShardID, bool, record.NodeID) {},
		Opens:         func(record.ShardID) (bool, bool) { return true, true },
	})
	n.DefinitionsLoaded()
	f.queues, _ = New(n, noLinks{}, 0, nil)
	n.Components = func(s *shard.Shard) []shard.Component {
		if s.ID() != 1 {
			return []shard.Component{newShardQueues(f.queues, s, f.clock, n.Log)}
		}
		f.Shard = s
		f.q = newShardQueues(f.queues, f, f.clock, n.Log)
		return []shard.Component{f.q}
	}
	n.AddShards([]record.ShardID{1, 2})
	n.Host = new(replica.Host) // it has no loops for the shards, and only vouches for the clock

	declared := DefaultQueueSettings()
	change(&declared)
	settings, err := topic.NewSettings(nil)
	if err != nil {
		tb.Fatal(err)
	}
	settings.Lease = string(declared.AppendTo(nil))
	define := topic.Define{Revision: 1, Topics: []topic.Definition{{
		Topic: 1, Revision: 1, Settings: settings, Partitions: []topic.PartitionDefinition{{ID: underTest}},
	}}}
	f.apply(shard.KindTopic, define.AppendTo(nil))
	f.apply(shard.KindTopic, new(topic.StartAccounting).AppendTo(nil)) // the leader would propose it to a real group
	unleased, _ := topic.NewSettings(nil)
	n.Show(&shard.Topic{Name: "work", ID: 1, UUID: [16]byte{1}, Settings: unleased, Partitions: []*shard.Partition{f.Partition(underTest)}})
	n.Show(&shard.Topic{
		Name:       "dead",
		ID:         2,
		UUID:       [16]byte{2},
		Settings:   unleased,
		Partitions: []*shard.Partition{n.Handle(elsewhere, n.Shard(2))},
	})
	f.LeaderChanged(true, 1, 3)
	f.run()
	return f, f.queues.of(f.Partition(underTest))
}

// apply applies a command as if another node had proposed it.
func (f *fakeShard) apply(kind shard.Kind, command []byte) { f.entry(bodyOf(kind, command), nil) }

// bodyOf returns the body of an entry with one command.
func bodyOf(kind shard.Kind, command []byte) []byte {
	body := shard.BeginCommand([]byte{shard.BodyVersion}, kind)
	body = append(body, command...)
	shard.EndCommand(body, 1)
	return body
}

func (f *fakeShard) entry(body []byte, batch []replica.Proposal) {
	f.index++
	f.body = body
	f.Apply(replica.Entry{Index: f.index, Term: 3, Now: record.LogTime(f.clock.Now().UnixMilli()), Data: body}, batch)
}

// run runs the posted functions.
func (f *fakeShard) run() {
	for len(f.posted) > 0 {
		fn := f.posted[0]
		f.posted = f.posted[1:]
		fn()
	}
}

// commit applies pending proposals until there are no more.
func (f *fakeShard) commit() {
	f.run()
	for len(f.proposed) > 0 {
		batch := f.proposed
		f.proposed = nil
		f.entry(f.Encode(nil, 0, batch), batch)
		for _, p := range batch {
			p.Done(nil)
		}
		f.run()
	}
}

// put appends records to the queue, using the command for dead letters from another queue.
func (f *fakeShard) put(values ...string) {
	f.tb.Helper()
	for _, v := range values {
		var b record.Builder
		b.Reset(record.Template(record.None))
		b.Add(record.Record{Value: []byte(v)})
		batch, err := b.AppendTo(nil)
		if err != nil {
			f.tb.Fatal(err)
		}
		f.letter++
		m := move{
			source:  99,
			letters: []movedLetter{{number: f.letter, targets: []shard.Target{{Partition: underTest}}, bodySize: int64(len(v)), batch: batch}},
		}
		f.apply(shard.KindMove, m.appendTo(nil))
	}
}

// testConsumer is a consumer that records its deliveries.
type testConsumer struct {
	*Consumer
	session *Session
	got     []string
	leases  []LeaseID
}

func (f *fakeShard) consume(q *Queue, credit int32) *testConsumer {
	f.tb.Helper()
	t := &testConsumer{session: f.queues.OpenSession()}
	spec := &ConsumerSpec{Session: t.session, Credit: credit, Deliver: func(ds []Delivery) {
		for i := range ds {
			t.got = append(t.got, string(ds[i].Record.Value))
			t.leases = append(t.leases, ds[i].Lease)
		}
	}}
	q.Consume(spec, func(c *Consumer, err error) {
		if err != nil {
			f.tb.Fatal(err)
		}
		t.Consumer = c
	})
	f.run()
	return t
}

func (t *testConsumer) want(tb testing.TB, when, values string) {
	tb.Helper()
	if got := strings.Join(t.got, " "); got != values {
		tb.Errorf("%s the consumer has %q, want %q", when, got, values)
	}
}

// A consumer receives as many records as it has credit for, in order.
func TestCreditBoundsDeliveries(t *testing.T) {
	f, q := lead(t, func(*QueueSettings) {})
	c := f.consume(q, 2)
	f.put("a", "b", "c", "d")
	f.commit()
	c.want(t, "with credit for two", "a b")
	c.Grant(1)
	f.commit()
	c.want(t, "with one more", "a b c")
	if s := q.Stats(); s.Ready != 1 || s.Unacked != 3 {
		t.Errorf("%d ready, %d unacked", s.Ready, s.Unacked)
	}
	c.session.Close(nil)
	other := f.consume(q, -1)
	f.commit()
	other.want(t, "after the session's end", "a b c d")
}

// An outcome takes effect only once its report is applied. If the log refuses the report, the
// outcome is reported again.
func TestSettlesThatTheLogRefused(t *testing.T) {
	f, q := lead(t, func(*QueueSettings) {})
	c := f.consume(q, -1)
	f.put("a")
	f.commit()
	answer := errors.New("none")
	f.queues.Settle(c.session, Accept, c.leases, func(err error) { answer = err })
	f.run()
	if len(f.proposed) != 1 {
		t.Fatalf("%d reports are proposed", len(f.proposed))
	}
	refused := f.proposed
	f.proposed = nil
	f.clock.Advance(reportDelay) // no other timer will report the outcome
	f.run()
	f.Encode(nil, 0, refused)
	refused[0].Done(replica.ErrBusy)
	if !errors.Is(answer, replica.ErrBusy) || q.set.FirstUnsettled() != 0 {
		t.Fatalf("answered %v, the first unsettled offset is %d", answer, q.set.FirstUnsettled())
	}
	f.clock.Advance(shard.ResendDelay)
	f.run()
	f.clock.Advance(reportDelay)
	f.commit()
	if q.set.FirstUnsettled() != 1 || q.Stats().Unacked != 0 {
		t.Errorf("the first unsettled offset is %d, %d unacked", q.set.FirstUnsettled(), q.Stats().Unacked)
	}
}

// A queue with a single active consumer delivers only after confirming its leadership, even if
// the confirmation is slow.
func TestStrictQueueAsksWhetherItLeads(t *testing.T) {
	f, q := lead(t, func(s *QueueSettings) { s.SingleActive = true })
	f.alone = false
	c := f.consume(q, -1)
	f.put("a")
	f.commit()
	c.want(t, "while a leader before may hand over", "")
	f.clock.Advance(newLeaderGrace + time.Millisecond)
	f.commit()
	c.want(t, "while the proof is old", "")
	if len(f.confirms) != 1 {
		t.Fatalf("asked %d times whether this node leads", len(f.confirms))
	}
	f.confirms[0](nil)
	f.commit()
	c.want(t, "with fresh proof", "a")
}

// A strict queue that has stopped at maxPendingBytes continues without any request of its consumer.
func TestStrictQueueContinuesAfterPendingDeliveries(t *testing.T) {
	f, q := lead(t, func(s *QueueSettings) { s.SingleActive = true })
	c := f.consume(q, -1)
	f.put(slices.Repeat([]string{strings.Repeat("x", maxPendingBytes/8)}, 10)...)
	f.commit()
	if len(c.got) != 10 {
		t.Errorf("%d of 10 records were delivered", len(c.got))
	}
}

// defineElsewhere lets the other shard apply the creation of the dead-letter queue.
func (f *fakeShard) defineElsewhere() {
	settings, err := topic.NewSettings(nil)
	if err != nil {
		f.tb.Fatal(err)
	}
	define := topic.Define{Revision: 2, Topics: []topic.Definition{{
		Topic: 2, Revision: 2, Settings: settings, Partitions: []topic.PartitionDefinition{{ID: elsewhere}},
	}}}
	f.queues.node.Shard(2).Apply(replica.Entry{Index: 1, Term: 3, Data: bodyOf(shard.KindTopic, define.AppendTo(nil))}, nil)
}

// A dead-lettered record stays in its queue until the dead-letter queue's shard has it, despite
// failures.
func TestDeadLettersAreSentAgain(t *testing.T) {
	f, q := lead(t, func(s *QueueSettings) { s.DeadLetter, s.DeadLetterKey = true, "dead" })
	c := f.consume(q, -1)
	f.put("a")
	f.commit()
	f.queues.Settle(c.session, Reject, c.leases, nil)
	f.commit()
	f.clock.Advance(reportDelay)
	f.commit()
	if len(f.sent) > 0 {
		t.Fatalf("sent to a shard that does not have the queue yet: %+v", f.sent)
	}
	f.defineElsewhere()
	f.clock.Advance(shard.ResendDelay)
	f.run()
	for _, err := range []error{replica.ErrNotLeader, replica.ErrUnknown, nil} {
		if len(f.sent) != 1 || f.sent[0].to != 2 || f.sent[0].kind != shard.KindCountedMove {
			t.Fatalf("under way: %+v", f.sent)
		}
		m, bad := decodeMove(shard.KindCountedMove, f.sent[0].body)
		if bad != nil || len(m.letters) != 1 || m.letters[0].targets[0].Partition != elsewhere {
			t.Fatalf("sent %+v, %v", m, bad)
		}
		if q.Stats().DeadLettering != 1 {
			t.Fatalf("%d are being dead-lettered while the letter is on its way", q.Stats().DeadLettering)
		}
		done := f.sent[0].done
		f.sent = nil
		done(true, err)
		f.run()
		if err != nil {
			f.clock.Advance(shard.ResendDelay)
			f.run()
		}
	}
	if len(f.sent) != 1 || f.sent[0].to != 1 {
		t.Fatalf("after the arrival: %+v", f.sent)
	}
	f.apply(f.sent[0].kind, f.sent[0].body)
	f.sent[0].done(true, nil)
	f.commit()
	if s := q.Stats(); s.DeadLettering != 0 || q.set.FirstUnsettled() != 1 {
		t.Errorf("%d are being dead-lettered, the first unsettled offset is %d", s.DeadLettering, q.set.FirstUnsettled())
	}
}

// noLinks is the one part of Definitions that the fixture's routing needs.
type noLinks struct{ Definitions }

func (noLinks) IsRestrictedLink(string, string) bool { return false }
