package shard

import (
	"errors"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/dedup"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// recordingPublisher is a publisher that records its answer.
type recordingPublisher struct {
	err        error
	n, missing int
}

func (p *recordingPublisher) Missing()         { p.missing++ }
func (p *recordingPublisher) Fail(err error)   { p.err = err }
func (p *recordingPublisher) Finish(err error) { p.err, p.n = errors.Join(p.err, err), p.n+1 }

// publish creates a publication with a deduplication key, or without one if key is 0.
func (x *fixture) publish(id record.PartitionID, batch []byte, key byte) *Publication {
	a := &Publication{}
	if key != 0 {
		a.Conditions.DedupKey = dedup.Key{key}
	}
	a.proposal = appendProposal{partition: x.s.parts[id], batch: batch, publishState: publishState{
		publisher: &recordingPublisher{}, info: BatchInfo{TTL: -1, Bytes: 3}, conds: a.Conditions, targets: []Target{{Partition: id}},
	}}
	return a
}

func (x *fixture) publishAll(all ...*Publication) {
	batch := make([]replica.Proposal, len(all))
	for i, a := range all {
		batch[i] = &a.proposal
	}
	x.entry(batch...)
}

// Batches with deduplication keys form one run within an entry, and a duplicate ends the run.
func TestDedupKeysInsideAnEntry(t *testing.T) {
	x := newFixture(t)
	b := batchOf(t, 2, -1, 0)
	all := []*Publication{
		x.publish(1, b, 1), x.publish(1, b, 2), x.publish(1, b, 1), x.publish(1, b, 0),
		x.publish(2, b, 1), x.publish(1, b, 2), x.publish(1, b, 0),
	}
	x.publishAll(all...)
	for i, want := range []struct {
		base   record.Offset
		repeat bool
	}{{0, false}, {2, false}, {0, true}, {4, false}, {0, false}, {2, true}, {6, false}} {
		by := all[i].proposal.publisher.(*recordingPublisher)
		if got := all[i].Answer(); by.err != nil || by.n != 1 || got.Base != want.base || got.Repeat != want.repeat || got.Time != x.now {
			t.Errorf("batch %d: %+v, %+v", i, got, by)
		}
	}
	if len(x.store.runs) != 4 {
		t.Fatalf("%d runs: %+v", len(x.store.runs), x.store.runs)
	}
	x.checkBytes(x.store.runs[0], b, b)
	x.checkBytes(x.store.runs[1], b)

	x.now += dedup.KeyWindowMs - 1
	late, key := x.publish(1, b, 1), x.publish(1, b, 3)
	x.publishAll(late, key)
	if !late.Answer().Repeat || key.Answer().Base != 8 {
		t.Errorf("after %d ms: %+v, another key: %+v", dedup.KeyWindowMs-1, late.Answer(), key.Answer())
	}
	x.now++
	late = x.publish(1, b, 1)
	x.publishAll(late)
	if late.Answer().Repeat || late.Answer().Base != 10 {
		t.Errorf("after its time: %+v", late.Answer())
	}
}

// The number of deduplication keys on a node is limited.
func TestDedupKeysAreBounded(t *testing.T) {
	x := newFixture(t)
	x.s.leads.Store(true)
	b := batchOf(t, 1, -1, 0)
	x.publishAll(x.publish(1, b, 1), x.publish(1, b, 2))
	if n := x.s.node.dedupKeys.Load(); n != 2 {
		t.Fatalf("the node counts %d keys", n)
	}
	x.s.node.dedupKeys.Store(maxDedupKeys)
	if err := x.s.admitPublish(&x.publish(1, b, 3).proposal); !errors.Is(err, replica.ErrBusy) {
		t.Errorf("with all keys taken: %v", err)
	}
	if err := x.s.admitPublish(&x.publish(1, b, 0).proposal); err != nil {
		t.Errorf("without a key: %v", err)
	}
}

// The conditions for a deleted partition are still consumed, so that those of the next target
// are read from the right position.
func TestConditionsOfADeletedPartition(t *testing.T) {
	x := newFixture(t)
	b := batchOf(t, 1, -1, 0)
	a := x.publish(1, b, 7)
	a.proposal.targets = []Target{{Partition: 99}, {Partition: 1}, {Partition: 2}}
	x.publishAll(a)
	again := x.publish(2, b, 7)
	x.publishAll(again)
	if len(x.store.runs) != 2 || !again.Answer().Repeat {
		t.Errorf("%d runs, the repeat: %+v", len(x.store.runs), again.Answer())
	}
	if err := a.proposal.publisher.(*recordingPublisher).err; errors.Is(err, topic.ErrUnknownPartition) {
		t.Error(err)
	}
}
