package pubsub

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// restart replaces a node's hub with its next incarnation, and connects that to the given peers.
func (n *network) restart(id record.NodeID, peers ...record.NodeID) {
	old := n.hubs[id]
	old.Close()
	n.clock.Advance(time.Second)
	h := New(old.o)
	n.hubs[id] = h
	n.t.Cleanup(h.Close)
	h.Connect(port{n, id}, old.incarnation+1)
	for _, other := range peers {
		h.Linked(other, true)
		n.hubs[other].Linked(id, true)
	}
}

// play runs steps in which node 1 publishes, stops and starts, while node 2 keeps running.
func (n *network) play(steps string) {
	for step := range strings.FieldsSeq(steps) {
		switch h := n.hubs[1]; step {
		case "publish":
			n.publish(1, "a", "x")
		case "confirm":
			if err := n.confirm(1); err != nil {
				n.t.Fatal(err)
			}
		case "outage":
			n.markErr = replica.ErrNotLeader
		case "leave":
			now := make(chan struct{})
			close(now)
			h.Leave(now)
		case "restart":
			n.restart(1)
		case "first":
			h.MarkFirstStart()
		case "settle":
			n.settle()
			n.clock.Advance(0) // marks are read from a timer
		case "wait":
			n.clock.Advance(absenceTimeout * 2 / 3)
		case "up", "down":
			n.packets = nil
			h.Linked(2, step == "up")
			n.hubs[2].Linked(1, step == "up")
		default:
			n.t.Fatalf("unknown step %q", step)
		}
	}
}

// This test and those of reported stops begin with an outage: without marks, only what is known of a stop counts.
func TestSubscribersAreDroppedIfANodeStopsWithoutLeaving(t *testing.T) {
	const dropped, restart = "node_restarted:1", " leave settle down restart up settle "
	for name, c := range map[string]struct{ before, after, want string }{
		"stopped while disconnected":  {"", "down publish leave restart up", dropped},
		"killed":                      {"", "publish down restart up", dropped},
		"only the new link is seen":   {"", "publish restart up", dropped},
		"never returns":               {"", "down publish wait wait", "node_absent:1"},
		"returns too briefly":         {"", "down publish wait up down wait", "node_absent:1"},
		"an incarnation is missed":    {"", "leave settle down restart publish leave restart up", dropped},
		"never heard from":            {"down", "publish restart up", dropped},
		"reconnects while leaving":    {"", "publish leave up settle down", "node_disconnected:1"},
		"killed after a restart":      {"", restart + "publish down restart up", dropped},
		"joins":                       {"down", "restart first up", ""},
		"publishes while joining":     {"down", "restart first publish up", "node_disconnected:1"},
		"killed while joining":        {"down", "restart first publish restart up", dropped},
		"restarts":                    {"", restart + restart + "wait wait publish", "x"},
		"leaves permanently":          {"", "leave settle down wait wait", ""},
		"leaves again on a new link":  {"", "leave up settle down restart up", ""},
		"reconnects":                  {"", "down wait up settle wait", ""},
		"left before the first use":   {"leave settle down", "restart up", ""},
		"killed before the first use": {"down restart wait", "up", ""},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNetwork(t, 2)
			n.play("outage " + c.before)
			subscriber := n.subscribe(2, "", Channel, "a")
			n.play("settle " + c.after + " settle")
			n.expect(subscriber, strings.Fields(c.want)...)
		})
	}
}

func TestALeavingNodeDeliversItsBacklogFirst(t *testing.T) {
	n := newNetwork(t, 2)
	c := n.subscribe(2, "", Channel, "a")
	n.play("settle " + strings.Repeat("publish ", 2*windowBatches) + "leave settle")
	n.hubs[1].Leave(nil) // returns, since node 2 has acknowledged
	if _, err := n.hubs[1].Publish(&Message{Channel: "a"}); !errors.Is(err, replica.ErrStopped) {
		t.Errorf("publishing after Leave: %v", err)
	}
	n.play("down restart up settle")
	n.expect(c, slices.Repeat([]string{"x"}, 2*windowBatches)...)
}

func TestARestartedNodeLearnsOfEarlierStops(t *testing.T) {
	for meanwhile, want := range map[string]string{"": "", "restart publish": "node_restarted:1"} {
		n := newNetwork(t, 3)
		n.play("outage publish settle leave settle")
		n.restart(3, 2)
		n.settle()
		n.restart(2, 3) // no process that received the leave is left
		c := n.subscribe(2, "", Channel, "a")
		n.play("settle " + meanwhile + " restart up settle")
		n.expect(c, strings.Fields(want)...)
	}
}

func TestAReportedStopSparesOnlyLaterSubscribers(t *testing.T) {
	n := newNetwork(t, 3)
	earlier := n.subscribe(2, "", Channel, "a")
	n.play("outage settle down publish leave settle wait")
	later := n.subscribe(2, "", Channel, "a")
	n.hubs[2].Linked(3, true)
	n.hubs[3].Linked(2, true)
	n.play("settle restart up settle")
	n.expect(earlier, "node_restarted:1")
	n.expect(later)
}
