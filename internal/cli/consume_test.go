package cli

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/cli/kafkaclient"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/txn"
)

// txnProducer writes transactions to the first partition of topic t.
type txnProducer struct {
	s        *served
	id       string
	state    txn.Reply // its producer id and epoch
	sequence int32
}

func (s *served) txnProducer(id string) *txnProducer {
	p := &txnProducer{s: s, id: id}
	p.await(func(done func(txn.Reply, error)) {
		s.server.Broker().Groups.InitTransactions(&txn.Init{ID: id, Timeout: 600_000, Producer: -1, Epoch: -1}, done)
	})
	return p
}

func (p *txnProducer) await(start func(done func(txn.Reply, error))) {
	p.s.t.Helper()
	var err error
	if p.state, err = broker.AwaitValueContext(p.s.t.Context(), start); err != nil {
		p.s.t.Fatal(err)
	}
}

func (p *txnProducer) write(value string) {
	p.s.t.Helper()
	h := record.Template(record.None)
	h.Attributes |= 1 << 4 // transactional
	h.ProducerID, h.ProducerEpoch, h.BaseSequence = p.state.Producer, p.state.Epoch, p.sequence
	p.sequence++
	var b record.Builder
	b.Reset(h)
	b.Add(record.Record{Timestamp: record.NoTimestamp, Value: []byte(value)})
	batch, err := b.AppendTo(nil)
	if err != nil {
		p.s.t.Fatal(err)
	}
	state := p.state
	p.await(func(done func(txn.Reply, error)) {
		a := &shard.Append{Batch: batch, Done: func(a *shard.Append) { done(state, a.Err) }}
		p.s.server.Broker().Metadata.Topic("t").Partitions[0].AppendIn(a, p.id)
	})
}

func (p *txnProducer) end(commit bool) {
	p.s.t.Helper()
	c := &txn.End{ID: p.id, Producer: p.state.Producer, Epoch: p.state.Epoch, Commit: commit, Bumps: true}
	p.await(func(done func(txn.Reply, error)) { p.s.server.Broker().Groups.EndTransaction(c, done) })
	p.sequence = 0
}

func TestConsumeTransactions(t *testing.T) {
	s := serve(t)
	s.ok("", "topic", "create", "t")
	a, b := s.txnProducer("a"), s.txnProducer("b")
	a.write("before")
	a.end(true)
	a.write("aborted1")
	b.write("between")
	a.write("aborted2")
	a.end(false)
	b.end(true)
	a.write("after")
	a.end(true)
	b.write("open")
	s.ok("plain\n", "produce", "t")

	for _, c := range []struct {
		flags []string
		want  string
	}{
		{nil, "before aborted1 between aborted2 after open plain "},
		{[]string{"--read-committed"}, "before between after "},
		{[]string{"--read-committed", "--offset", "3"}, "between after "}, // inside the aborted transaction
		{[]string{"--read-committed", "--group", "g"}, "before between after "},
	} {
		if got := s.ok("", append([]string{"consume", "t", "--exit", "-f", "%v "}, c.flags...)...); got != c.want {
			t.Errorf("%v: got %q, want %q", c.flags, got, c.want)
		}
	}
}

func TestStartDeletedAfterItWasResolved(t *testing.T) {
	s := serve(t)
	s.ok("", "topic", "create", "t", "--partitions", "1")
	s.run("a\nb\nc\n", "produce", "t")
	c, err := kafkaclient.Connect(t.Context(), kafkaclient.Options{Brokers: []string{s.brokers}, Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	reading, err := command.PlanReading(t.Context(), c, "t", nil, command.Span{From: command.Place{Kind: 's'}, To: &command.Place{Kind: 'e'}})
	if err != nil {
		t.Fatal(err)
	}
	s.ok("", "topic", "trim", "t", "--before", "2")
	var values []string
	collect := func(d *kafkaclient.Delivery) error {
		values = append(values, string(d.Value))
		return nil
	}
	if err := c.Read(t.Context(), reading, collect); !errors.Is(err, kafkaclient.OffsetOutOfRange.Err()) {
		t.Fatalf("a read from the deleted offset: %v", err)
	}
	if err := command.ReadRetained(t.Context(), c, reading, collect); err != nil || !slices.Equal(values, []string{"c"}) {
		t.Errorf("read %q, %v", values, err)
	}
}
