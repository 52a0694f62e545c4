package pubsub

import (
	"errors"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

func (p port) Raise(to record.NodeID, at Position, done func(error)) {
	if pair := [2]record.NodeID{p.id, to}; p.markErr == nil && p.marks[pair].Before(at) {
		p.marks[pair] = at
	}
	done(p.markErr)
}

func (p port) Read(from record.NodeID, done func(Position, error)) {
	done(p.marks[[2]record.NodeID{from, p.id}], p.markErr)
}

// confirm calls Confirm, which must not have to wait for a peer.
func (n *network) confirm(node record.NodeID) error { return n.hubs[node].Confirm(nil) }

// confirmed reports whether Confirm returns without waiting, while all nodes are connected.
func (n *network) confirmed(node record.NodeID) bool {
	now := make(chan struct{})
	close(now)
	return n.hubs[node].Confirm(now) == nil
}

func TestACrashDropsSubscribersOnlyIfAMessageMayBeLost(t *testing.T) {
	const crash, cutOff = " down restart up settle wait ", " down publish confirm "
	for name, c := range map[string]struct{ steps, want string }{
		"idle":                          {crash, ""},
		"after a confirmed message":     {"publish settle confirm" + crash + "publish", "x x"},
		"before a confirmation":         {"publish" + crash, ""},
		"never returns":                 {"publish settle confirm down wait wait wait wait", "x"},
		"twice":                         {crash + crash, ""},
		"after publishing cut off":      {cutOff + "restart up settle wait", "node_restarted:1"},
		"stays cut off":                 {cutOff + "wait wait", "node_absent:1"},
		"publishes late while cut off":  {"down wait wait wait publish confirm wait wait", "node_absent:1"},
		"confirmed only after the cut":  {"publish down confirm restart up settle wait", "node_restarted:1"},
		"an unseen incarnation":         {"down restart publish confirm restart up settle wait", "node_restarted:1"},
		"the mark cannot be read":       {"outage" + crash, "node_restarted:1"},
		"absent, and it cannot be read": {"outage down wait wait", "node_absent:1"},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNetwork(t, 2)
			subscriber := n.subscribe(2, "", Channel, "a")
			n.play("settle " + c.steps + " settle")
			n.expect(subscriber, strings.Fields(c.want)...)
		})
	}
}

func TestAMarkIsValidForOneAbsence(t *testing.T) {
	for second, want := range map[string]string{"": "", "publish confirm": "node_restarted:1"} {
		n := newNetwork(t, 2)
		n.play("down publish confirm up settle")
		subscriber := n.subscribe(2, "", Channel, "a")
		n.play("settle down " + second + " restart up settle wait")
		n.expect(subscriber, strings.Fields(want)...)
	}
}

func TestConfirmWaitsForEachMessageOrTheReportOfItsLoss(t *testing.T) {
	n := newNetwork(t, 2)
	n.subscribe(2, "", Channel, "a")
	n.settle()
	for channel, want := range map[string]bool{"a": true, "unused": false} {
		if r, err := n.hubs[1].Publish(&Message{Channel: channel}); err != nil || r.Unconfirmed != want {
			t.Errorf("a message of %q: %+v, %v", channel, r, err)
		}
	}
	for name, step := range map[string]func(){
		"in flight":             func() { n.play("publish") },
		"in the backlog":        func() { n.play(strings.Repeat("publish ", 2*windowBatches)) },
		"lost in flight":        func() { n.play("publish up") },
		"lost during an outage": func() { n.play("down publish up") },
		"beyond the backlog": func() {
			for range 16 {
				n.publish(1, "a", strings.Repeat("x", testBudget/32))
			}
		},
	} {
		step()
		if n.confirmed(1) {
			t.Errorf("a message that is %s is confirmed", name)
		}
		n.settle()
		if !n.confirmed(1) {
			t.Errorf("a message that was %s stays unconfirmed", name)
		}
	}
	if len(n.marks) > 0 {
		t.Errorf("connected nodes have the marks %v", n.marks)
	}
}

func TestNothingIsConfirmedWithoutAMark(t *testing.T) {
	n := newNetwork(t, 2)
	n.play("down outage")
	if r, _ := n.hubs[1].Publish(&Message{Channel: "a"}); !r.Unconfirmed || !errors.Is(n.confirm(1), replica.ErrNotLeader) {
		t.Error("a message for a disconnected node is confirmed without a mark")
	}
	n.markErr = nil
	n.play("confirm")
	if r, _ := n.hubs[1].Publish(&Message{Channel: "a"}); r.Unconfirmed {
		t.Error("the mark does not cover later messages")
	}
}
