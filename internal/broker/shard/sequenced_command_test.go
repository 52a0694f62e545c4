package shard

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/replica"
)

// A skipped sequenced command must not receive the result of the command after it.
func TestCommandAfterASkippedOne(t *testing.T) {
	for name, first := range map[string]*sequencedCommand{
		"refused":     {from: 2, incarnation: 1, seq: 1, refusal: refusedDisk},
		"out of turn": {from: 2, incarnation: 1, seq: 5, kind: KindTopic},
	} {
		var m Member
		var locals Locals
		m.init(&Node{NodeOptions: NodeOptions{ID: 1, Clock: clock.System()}}, 1)
		own := &Command{kind: KindLease}
		batch := []replica.Proposal{first, own}
		body, err := OpenBody(AppendCommands([]byte{BodyVersion}, batch))
		if err != nil {
			t.Fatal(err)
		}
		locals.Begin(batch)
		if kind, _, _, err := m.NextCommand(&body, &locals); err != nil || kind != KindLease || locals.Command() != own {
			t.Errorf("%s: the next command, of kind %d, does not find its caller: %v", name, kind, err)
		}
	}
}

// reusingCaller is a waiting proposal whose owner reuses the memory of its batch once it is answered.
type reusingCaller struct{ *appendProposal }

func (c reusingCaller) Done(error) { *c.appendProposal = appendProposal{} }

// A leader whose entry is stuck proposes its commands again. If the first copy is applied before the
// second is encoded, the batch belongs to its caller again.
func TestSecondCopyOfAnAppliedCommand(t *testing.T) {
	var m Member
	var locals Locals
	node := &Node{NodeOptions: NodeOptions{ID: 1, Clock: clock.System()}}
	node.incarnation.Store(1)
	m.init(node, 1)
	pub := &appendProposal{batch: []byte("records"), publishState: publishState{targets: []Target{{Partition: 7}}}}
	p := &sequencedCommand{m: &m, from: 1, incarnation: 1, seq: 1, pub: pub, shard: &Shard{}, local: reusingCaller{pub}, proposals: 1}
	m.proposalQueue.pending = []*sequencedCommand{p}
	size := p.Size()

	first, _ := OpenBody(p.AppendTo([]byte{BodyVersion}))
	if kind, _, _, err := m.NextCommand(&first, &locals); err != nil || kind != KindAppend {
		t.Fatalf("the first copy is of kind %d: %v", kind, err)
	}
	m.EndEntry(1, &locals)

	if p.Size() != size {
		t.Fatalf("the group would release %d bytes of the %d that it has counted", p.Size(), size)
	}
	second, _ := OpenBody(p.AppendTo([]byte{BodyVersion}))
	_, header, _ := second.Next()
	if from, err := readOrigin(header); err != nil || from.refusal == accepted || second.More() {
		t.Errorf("the second copy is no placeholder: %+v, %v", from, err)
	}
}
