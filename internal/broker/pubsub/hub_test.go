package pubsub

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// network connects hubs. Messages wait until the test delivers them, on its own goroutine.
type network struct {
	t       *testing.T
	clock   *clock.Virtual
	hubs    map[record.NodeID]*Hub
	packets []packet
	// sent counts the bytes for each node. frozen is a node that receives nothing.
	sent   map[record.NodeID]int
	frozen record.NodeID
	// marks holds the marks by sender and receiver. markErr fails their use.
	marks   map[[2]record.NodeID]Position
	markErr error
}

type packet struct {
	from, to record.NodeID
	body     []byte
}

type port struct {
	*network
	id record.NodeID
}

func (p port) Work(to record.NodeID, _ uint64, _ uint32, body []byte) bool {
	p.packets = append(p.packets, packet{p.id, to, body})
	p.sent[to] += len(body)
	return true
}

const testBudget = 32 << 20

func newNetwork(t *testing.T, nodes record.NodeID) *network {
	n := &network{t: t, clock: clock.NewVirtual(time.Unix(0, 0)), hubs: map[record.NodeID]*Hub{}, sent: map[record.NodeID]int{}}
	n.marks = map[[2]record.NodeID]Position{}
	log := slog.New(slog.DiscardHandler)
	for id := record.NodeID(1); id <= nodes; id++ {
		h := New(Options{
			Clock: n.clock, Logger: log, Budget: budget.New(testBudget, log),
			Authorize:     func(access.Principal, access.Action, access.Resource) error { return nil },
			AccessVersion: func() uint64 { return 0 }, IsCurrent: func(access.Principal) bool { return true },
			IsRetired: func(record.NodeID) bool { return false },
			Others: func() []record.NodeID {
				return slices.DeleteFunc(slices.Sorted(maps.Keys(n.hubs)), func(other record.NodeID) bool { return other == id })
			},
			Marks: port{n, id},
		})
		t.Cleanup(h.Close)
		h.Connect(port{n, id}, 1)
		for other, o := range n.hubs {
			h.Linked(other, true)
			o.Linked(id, true)
		}
		n.hubs[id] = h
	}
	return n
}

// settle delivers messages until only those for the frozen node are left.
func (n *network) settle() {
	for {
		i := slices.IndexFunc(n.packets, func(p packet) bool { return p.to != n.frozen })
		if i < 0 {
			return
		}
		p := n.packets[i]
		n.packets = slices.Delete(n.packets, i, i+1)
		h := n.hubs[p.to]
		h.handle(received{p.from, h.inbox.connections[p.from], p.body})
	}
}

// client is a subscriber that notes what it gets.
type client struct {
	*Subscriber
	got []string
}

func (c *client) Deliver(m *Message, _ Kind, _ string) bool {
	c.got = append(c.got, string(m.Payload[:min(len(m.Payload), 16)]))
	return true
}

func (c *client) Drop(why Reason, node record.NodeID) {
	c.got = append(c.got, fmt.Sprint(why, ":", uint64(node)))
}

func (n *network) subscribe(node record.NodeID, tenant string, kind Kind, name string) *client {
	n.t.Helper()
	c := &client{}
	c.Subscriber = n.hubs[node].NewSubscriber(tenant, access.Principal{}, c)
	if _, err := c.Subscribe(kind, []string{name}); err != nil {
		n.t.Fatal(err)
	}
	return c
}

func (n *network) publish(node record.NodeID, channel, payload string) int {
	n.t.Helper()
	receipt, err := n.hubs[node].Publish(&Message{Channel: channel, Payload: []byte(payload)})
	if err != nil {
		n.t.Fatal(err)
	}
	return receipt.Subscriptions
}

func (n *network) synced(node record.NodeID) bool {
	now := make(chan struct{})
	close(now)
	return n.hubs[node].Sync(now) == nil
}

func (n *network) expect(c *client, want ...string) {
	n.t.Helper()
	if !slices.Equal(c.got, want) {
		n.t.Errorf("got %.300q, want %.300q", strings.Join(c.got, " "), strings.Join(want, " "))
	}
}

func TestMessagesGoInOrderOnlyToNodesWithSubscribers(t *testing.T) {
	n := newNetwork(t, 3)
	n.settle()
	if len(n.sent) > 0 {
		t.Errorf("unused hubs have sent %v", n.sent)
	}
	byName, byPattern := n.subscribe(2, "", Channel, "news"), n.subscribe(2, "", Pattern, "n*")
	strangers := []*client{
		n.subscribe(3, "other", Channel, "news"),
		n.subscribe(1, "other", Pattern, "*"),
		n.subscribe(3, "", ShardChannel, "news"),
	}
	n.settle()
	clear(n.sent)
	var want []string
	for i := range 1000 {
		want = append(want, fmt.Sprint(i))
		if n.publish(1, "news", want[i]) != 2 {
			t.Fatal("the subscribers are miscounted")
		}
	}
	if len(n.packets) != windowBatches {
		t.Errorf("%d batches are in flight", len(n.packets))
	}
	n.settle()
	n.expect(byName, want...)
	n.expect(byPattern, want...)
	for _, c := range strangers {
		n.expect(c)
	}
	if n.sent[3] > 0 {
		t.Errorf("a node without subscribers got %d bytes", n.sent[3])
	}
	byName.Close()
	byPattern.Close()
	n.settle()
	if n.publish(1, "news", "") != 0 || n.hubs[1].Patterns("") != 0 || n.hubs[2].Stats() != (Stats{}) {
		t.Errorf("subscriptions are left: %v", n.hubs[1].List())
	}
}

func TestSyncWaitsForEveryConnectedNode(t *testing.T) {
	n := newNetwork(t, 3)
	n.frozen = 3
	n.subscribe(1, "", Channel, "a")
	n.settle()
	if n.synced(1) {
		t.Error("confirmed before node 3 knows")
	}
	n.hubs[1].Linked(3, false)
	if !n.synced(1) {
		t.Error("waits for a node that has gone")
	}
}

// A subscription that was confirmed without a node gets that node's messages as soon as it is back.
func TestReconnection(t *testing.T) {
	n := newNetwork(t, 2)
	old := n.subscribe(1, "", Channel, "old")
	n.settle()
	n.hubs[1].Linked(2, false) // node 2 notices only the new connection
	old.Close()
	c := n.subscribe(1, "", Channel, "new")
	n.hubs[2].Linked(1, true)
	n.publish(2, "new", "early")
	n.settle() // node 1 cannot acknowledge yet
	n.hubs[1].Linked(2, true)
	n.settle()
	n.expect(c, "early")
	if got := n.hubs[2].List(); !slices.Equal(got, []Info{{Name: "new", Subscribers: 1}}) {
		t.Errorf("node 2 knows %v", got)
	}
}

func TestSubscribersThatMissedAMessageAreDroppedOnReconnection(t *testing.T) {
	for name, steps := range map[string]string{
		"in flight":            "publish up",
		"in flight, then down": "publish down up",
		"in the backlog":       "fill publish down up",
		"while disconnected":   "down publish up",
		"the report is lost":   "down publish up down up",
	} {
		t.Run(name, func(t *testing.T) {
			n := newNetwork(t, 2)
			missed, idle := n.subscribe(2, "", Channel, "a"), n.subscribe(2, "", Channel, "b")
			n.subscribe(2, "", Channel, "filler")
			n.settle()
			for step := range strings.FieldsSeq(steps) {
				switch step {
				case "fill":
					for range windowBatches {
						n.publish(1, "filler", "")
					}
				case "publish":
					n.publish(1, "a", "lost")
				default:
					n.packets = nil
					n.hubs[1].Linked(2, step == "up")
					n.hubs[2].Linked(1, step == "up")
				}
			}
			n.publish(1, "a", "later")
			n.publish(1, "b", "later")
			n.settle()
			n.expect(missed, "node_disconnected:1")
			n.expect(idle, "later")
		})
	}
}

func TestARestartedNodeReportsWhatItPublishedBeforeItConnected(t *testing.T) {
	n := newNetwork(t, 2)
	missed, idle := n.subscribe(2, "", Channel, "a"), n.subscribe(2, "", Channel, "b")
	n.play("settle leave settle restart publish up settle")
	n.expect(missed, "node_disconnected:1")
	n.expect(idle)
}

func TestLostAcknowledgementsAreAskedForAgain(t *testing.T) {
	n := newNetwork(t, 2)
	c := n.subscribe(2, "", Channel, "a")
	n.settle()
	n.frozen = 1
	for range windowBatches + 1 {
		n.publish(1, "a", "x")
	}
	n.settle()
	n.packets, n.frozen = nil, 0
	n.clock.Advance(2 * probeInterval)
	n.settle()
	n.expect(c, slices.Repeat([]string{"x"}, windowBatches+1)...)
}

func TestSubscribersOfASlowNodeAreDropped(t *testing.T) {
	for _, channels := range []int{1, maxLost + 1} {
		n := newNetwork(t, 3)
		slow, idle, healthy := n.subscribe(2, "", Pattern, "a*"), n.subscribe(2, "", Channel, "b"), n.subscribe(3, "", Pattern, "a*")
		n.settle()
		n.frozen = 2
		payload := strings.Repeat("x", 16<<10)
		for i := range 2 * maxLost {
			n.publish(1, fmt.Sprint("a", i%channels), payload)
			n.settle()
		}
		_, used := n.hubs[1].o.Budget.Usage()
		if used.Reserved < testBudget/backlogDivisor/2 ||
			used.Reserved > testBudget/backlogDivisor+2*windowBytes || len(healthy.got) != 2*maxLost {
			t.Errorf("%d bytes are reserved, and the other node got %d messages", used.Reserved, len(healthy.got))
		}
		n.frozen = 0
		n.settle()
		if slow.got[len(slow.got)-1] != "slow_node:1" || (len(idle.got) > 0) != (channels > maxLost) {
			t.Errorf("with %d channels, the subscribers last got %q and %q", channels, slow.got[len(slow.got)-1], idle.got)
		}
		_, used = n.hubs[1].o.Budget.Usage()
		if used.Reserved != 0 {
			t.Errorf("%d bytes stay reserved", used.Reserved)
		}
	}
}

func TestLimits(t *testing.T) {
	h := newNetwork(t, 1).hubs[1]
	subscribe := func(kind Kind, prefix string, count int) error {
		names := make([]string, count)
		for i := range names {
			names[i] = fmt.Sprint(prefix, i)
		}
		before := h.Stats()
		_, err := h.NewSubscriber("", access.Principal{}, &client{}).Subscribe(kind, names)
		if err != nil && h.Stats() != before {
			t.Errorf("after %q there are subscriptions: %+v", err, h.Stats())
		}
		return err
	}
	for i, err := range []error{
		subscribe(Channel, strings.Repeat("x", maxChannel), 1), subscribe(Pattern, strings.Repeat("x", maxPattern), 1),
		subscribe(Pattern, "", maxOwnPatterns+1), subscribe(Channel, "", maxSubscriptions+1),
	} {
		if !errors.Is(err, ErrLimit) {
			t.Errorf("case %d: %v", i, err)
		}
	}
	if err := subscribe(Channel, "", testBudget/tableDivisor/subscriptionOverhead); !errors.Is(err, ErrFull) {
		t.Errorf("beyond the node's memory: %v", err)
	}
	inner := strings.Repeat("?", maxInner)
	fits, longer := subscribe(Pattern, "*"+inner+"*", 1), subscribe(Pattern, "*"+inner+"b*", 1)
	if fits != nil || !errors.Is(longer, ErrLimit) || h.Patterns("") != 1 {
		t.Errorf("the longest part between stars: %v; a longer one: %v; %d patterns", fits, longer, h.Patterns(""))
	}
}

func TestAUserGetsHalfOfWhatOthersLeave(t *testing.T) {
	for _, c := range []struct {
		kind    Kind
		format  string
		refusal error
		all     int // about how many fit on the node
	}{
		{Pattern, "%s%06d*", ErrLimit, maxPatterns},
		{Channel, "%s%0767d", ErrFull, testBudget / tableDivisor / 1024},
		{Pattern, "*%s%039d*%040[2]d*", ErrFull, testBudget / tableDivisor / 4600}, // two words of masks
	} {
		h := newNetwork(t, 1).hubs[1]
		var open []*Subscriber
		subscribe := func(user, name string) error { // each on its own connection
			open = append(open, h.NewSubscriber("", access.Principal{Name: user}, &client{}))
			_, err := open[len(open)-1].Subscribe(c.kind, []string{name})
			return err
		}
		for i, user := range []string{"a", "b", "c"} {
			got, err := -1, error(nil)
			for ; err == nil; got++ {
				err = subscribe(user, fmt.Sprintf(c.format, user, got+1))
			}
			if want := c.all >> (i + 1); !errors.Is(err, c.refusal) || got > want+want/20 || got < want-want/20 {
				t.Errorf("%s: user %s gets %d, want %d, and then %v", c.format, user, got, want, err)
			}
		}
		if err := subscribe("a", fmt.Sprintf(c.format, "b", 0)); errors.Is(err, ErrLimit) {
			t.Errorf("a pattern that the node already has: %v", err)
		}
		for _, s := range open {
			s.SetPrincipal(access.Principal{Name: "d"})
			s.Close()
		}
		if h.tableBytes != 0 || len(h.shares)+len(h.entries) > 0 {
			t.Errorf("%s: %d bytes, %d shares and %d entries are left", c.format, h.tableBytes, len(h.shares), len(h.entries))
		}
	}
}

func TestPermissionIsCheckedOnceForAllPatterns(t *testing.T) {
	n := newNetwork(t, 1)
	checks, version := 0, uint64(0)
	n.hubs[1].o.AccessVersion = func() uint64 { return version }
	n.hubs[1].o.Authorize = func(who access.Principal, _ access.Action, r access.Resource) error {
		checks++
		if r.Name != "open" || version == 1 || who.Name != "" {
			return errors.New("denied")
		}
		return nil
	}
	c := n.subscribe(1, "", Pattern, "*")
	if _, err := c.Subscribe(Pattern, []string{"?*"}); err != nil {
		t.Fatal(err)
	}
	n.publish(1, "secret", "another channel")
	n.publish(1, "open", "a")
	version++
	n.publish(1, "open", "revoked")
	version++
	n.publish(1, "open", "b")
	c.SetPrincipal(access.Principal{Name: "other"})
	n.publish(1, "open", "another user")
	n.expect(c, "a", "a", "b", "b")
	if checks != 5 {
		t.Errorf("%d checks for 5 messages", checks)
	}
}

func TestWireFormat(t *testing.T) {
	n := newNetwork(t, 2)
	n.subscribe(1, "t", Pattern, "a*")
	n.publish(1, "ch", "hi")
	var got []string
	for _, p := range n.packets {
		got = append(got, fmt.Sprintf("%x", p.body))
	}
	want := []string{
		"300100000000000000" + "040701000003",
		"300200000000000000" + "0201017402612a01",
		"300300000000000000" + "010000026368026869",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	for _, batch := range []string{"\x00", "\x07\x01", "\x01\x01\x00\x00\x00", "\x02\x03\x00\x00\x01", "\x01\x00\x00\x01a\x05x"} {
		if n.hubs[2].applyBatch(1, nil, 1, []byte(batch)) == nil {
			t.Errorf("%q is accepted", batch)
		}
	}
	if n.hubs[2].Received(1, []byte{msgAck}) == nil {
		t.Error("a message without a sequence number is accepted")
	}
}
