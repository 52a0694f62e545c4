package group

import (
	"fmt"
	"strings"
	"testing"
)

// beatVerb is: beat GROUP MEMBER EPOCH [share] [instance=I] [topics=T,T] [pattern=P]
// [assignor=A] [owns=PARTITIONS]. A join subscribes to t1 unless it says otherwise.
func beatVerb(h *harness, a *args) Command {
	c := &Heartbeat{
		Type: Consumer, Group: a.word(0), Member: a.word(1), Epoch: int32(a.number(a.word(2))),
		Instance: a.key("instance", ""), Assignor: a.key("assignor", ""), ClientHost: "host",
	}
	if a.flag("share") {
		c.Type = Share
	}
	if c.Epoch == JoinEpoch {
		c.RebalanceTimeout = 60_000
		for _, name := range h.s.ClassicTopics(c.Group) {
			c.Known = append(c.Known, h.catalog.Topic(name))
		}
	}
	if p := a.keys["pattern"]; p != nil {
		c.Pattern = &p[0]
	} else if c.Epoch == JoinEpoch || a.keys["topics"] != nil {
		c.Topics = strings.Split(a.key("topics", "t1"), ",")
	}
	if owns := a.keys["owns"]; owns != nil {
		c.Owned = append(Partitions{}, newTopicIndex([]Topic{h.catalog.Topic("t1")}).resolve(ofT1(owns[0]))...)
	}
	return c
}

// ofT1 reads digits as partitions of t1.
func ofT1(digits string) []TopicPartitions {
	t := TopicPartitions{Name: "t1"}
	for _, d := range digits {
		t.Partitions = append(t.Partitions, d-'0')
	}
	return []TopicPartitions{t}
}

// planVerb is: plan GROUP [TOPIC=PARTITIONS]... It runs the assignor; "assign" logs the result.
func planVerb(h *harness, a *args) {
	for name, n := range a.keys {
		h.catalog[name] = int32(a.number(n[0]))
	}
	h.planned = h.s.Plan(a.word(0)).Assign(h.catalog)
}

// assignVerb is: assign [what plan takes].
func assignVerb(h *harness, a *args) Command {
	if len(a.words) > 0 {
		planVerb(h, a)
	}
	return h.planned
}

// applyBeat applies a heartbeat and checks Peek: if Peek answers, the logged heartbeat must get
// the same answer.
func (h *harness) applyBeat(c *Heartbeat, fx *Effects) {
	peeked, unlogged := h.s.Peek(c)
	got := showBeat(h.s.Apply(h.now, c, fx).Heartbeat)
	if unlogged {
		if want := showBeat(peeked); got != want {
			h.t.Errorf("%+v: %s if it is logged, %s if not", c, got, want)
		}
		got += " (not logged)"
	}
	h.printf("%s: %s", c.Member, got)
}

func showBeat(r HeartbeatReply) string {
	out := fmt.Sprint("epoch ", r.Epoch)
	if r.Assigned {
		out += " reads" + showAssignment(r.Assignment)
	}
	if r.Waiting {
		out += " and waits"
	}
	return showErr(r.Err, out)
}

func showAssignment(all []TopicPartitions) string {
	if len(all) == 0 {
		return " nothing"
	}
	var out strings.Builder
	for _, t := range all {
		fmt.Fprintf(&out, " %s%v", t.Name, t.Partitions)
	}
	return out.String()
}

func TestOnlyStockAssignorsMayLoseTheirUserData(t *testing.T) {
	b := encodeAssignment(ofT1("0"))
	b = append(b[:len(b)-1], 1, 'x')
	for assignor, want := range map[string]bool{"cooperative-sticky": true, "stream": false} {
		if _, ok := readAssignment(assignor, b); ok != want {
			t.Errorf("%s: %v", assignor, ok)
		}
	}
}
