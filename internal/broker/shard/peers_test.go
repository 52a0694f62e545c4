package shard

import (
	"bytes"
	"reflect"
	"slices"
	"testing"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/dedup"
)

func TestPeerMessages(t *testing.T) {
	for _, x := range []peerMessage{
		{typ: msgProposalQueueOpen, incarnation: 3, attachment: 1 << 40, number: 0},
		{typ: msgProposalQueueNext, incarnation: 3, attachment: 7, number: 1 << 50},
		{typ: msgProposalQueueCommand, incarnation: 3, attachment: 7, number: 9, kind: KindTopic, body: []byte("define")},
		{typ: msgProposalQueueCommand, incarnation: 3, attachment: 7, number: 9, refusal: refusedLate, body: []byte{}},
		{typ: msgAwaitApplied, attachment: 7, number: 9},
	} {
		id, got, err := parsePeerMessage(x.appendTo(nil, 12))
		if err != nil || id != 12 || !reflect.DeepEqual(got, x) {
			t.Errorf("%+v became %+v of group %d: %v", x, got, id, err)
		}
	}
}

// The leader logs a forwarded batch exactly as the sending node would.
func TestForwardedPublishRoundTrip(t *testing.T) {
	batch := testBatch(t)
	pub := &appendProposal{batch: batch, publishState: publishState{
		targets: []Target{{7, 2}, {9, 0}}, info: BatchInfo{TTL: 5, Delay: 6, Bytes: 7}, conds: Conditions{DedupKey: dedup.Key{1, 2, 3}},
	}}
	l := &proposalQueue{m: &Member{id: 1}, attachment: 4}
	_, x, err := parsePeerMessage(l.commandMessage(&sequencedCommand{seq: 3, incarnation: 2, pub: pub}))
	if err != nil {
		t.Fatal(err)
	}
	p := &sequencedCommand{kind: x.kind, body: x.body}
	if !p.decodePublish(new(appendProposal)) || !bytes.Equal(p.pub.batch, batch) ||
		!slices.Equal(p.pub.targets, pub.targets) || p.pub.info != pub.info || p.pub.conds != pub.conds {
		t.Fatalf("%+v became %+v", pub, p.pub)
	}
	for _, bad := range [][]byte{nil, x.body[:len(x.body)-1], append(x.body, 0)} {
		if p := (&sequencedCommand{kind: KindAppend, body: bad}); p.decodePublish(new(appendProposal)) {
			t.Errorf("%d bytes were taken, of %d", len(bad), len(x.body))
		}
	}
}

func testBatch(t *testing.T) []byte {
	var b record.Builder
	b.Reset(record.Template(record.None))
	b.Add(record.Record{Timestamp: 1, Value: []byte("value")})
	batch, err := b.AppendTo(nil)
	if err != nil {
		t.Fatal(err)
	}
	return batch
}

func FuzzLeaders(f *testing.F) {
	f.Add([]byte{1, 7, 2, 0x80, 1})
	n := &Node{}
	atomicptr.Store(&n.shards, &shardSet{})
	f.Fuzz(func(t *testing.T, b []byte) {
		if n.receivedLeaders(2, b) == nil && n.receivedLeaders(2, append(slices.Clone(b), 1)) == nil {
			t.Errorf("%x is accepted with a further shard that has no term", b)
		}
	})
}

func FuzzPeerMessage(f *testing.F) {
	for _, what := range []byte{msgProposalQueueOpen, msgProposalQueueNext, msgProposalQueueCommand, msgAwaitApplied, msgApplied} {
		x := peerMessage{typ: what, incarnation: 3, attachment: 7, number: 9, kind: KindAppend, body: []byte{0, 1, 0}}
		f.Add(x.appendTo(nil, 5))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		id, x, err := parsePeerMessage(b)
		if err != nil {
			return
		}
		if _, again, err := parsePeerMessage(x.appendTo(nil, id)); err != nil || !reflect.DeepEqual(x, again) {
			t.Fatalf("%+v became %+v: %v", x, again, err)
		}
		if x.typ == msgProposalQueueCommand && x.kind == KindAppend {
			(&sequencedCommand{kind: x.kind, body: x.body}).decodePublish(new(appendProposal))
		}
	})
}
