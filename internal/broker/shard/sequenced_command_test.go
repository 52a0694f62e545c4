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
