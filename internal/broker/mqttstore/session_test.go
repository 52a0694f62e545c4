package mqttstore_test

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/mqttstore"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
)

const queueName = "mqtt-subscription-dqos1"

type node struct {
	*brokertest.Node
	t *testing.T
	// wills has the wills that all nodes have published.
	wills *[]*mqttstore.DueWill
}

func start(t *testing.T) *node {
	n := brokertest.Start(t, brokertest.Options{})
	return (&node{t: t, wills: new([]*mqttstore.DueWill)}).wrap(n)
}

// wrap prepares another node or process of the same cluster.
func (n *node) wrap(other *brokertest.Node) *node {
	other.MQTT.PublishWillsWith(func(w *mqttstore.DueWill, done func(error)) {
		*n.wills = append(*n.wills, w)
		done(nil)
	})
	other.Settle()
	return &node{other, n.t, n.wills}
}

func (n *node) must(err error) { n.t.Helper(); n.expectError(nil, err) }

func (n *node) expectError(want, got error) {
	n.t.Helper()
	if !errors.Is(got, want) {
		n.t.Fatalf("error %v, want %v", got, want)
	}
}

func (n *node) expectWills(want int) {
	n.t.Helper()
	if len(*n.wills) != want {
		n.t.Fatalf("%d wills are published, want %d", len(*n.wills), want)
	}
}

type connection struct {
	*mqttstore.Session
	n       *node
	evicted error
	// hung makes the connection ignore its eviction.
	hung bool
}

func (n *node) tryConnect(claim mqttstore.Claim) (*connection, error) {
	c := &connection{n: n}
	claim.ClientID = cmp.Or(claim.ClientID, "d")
	if claim.Authorize == nil {
		claim.Authorize = func(access.Action, string) error { return nil }
	}
	claim.Evict = func(reason error) {
		c.evicted = reason
		if !c.hung {
			c.End(claim.Expiry, true, func() {})
		}
	}
	return c, n.Await(func(done func(error)) {
		n.MQTT.Connect(nil, &claim, func(s *mqttstore.Session, err error) { c.Session = s; done(err) })
	})
}

func (n *node) connect(claim mqttstore.Claim) *connection {
	n.t.Helper()
	c, err := n.tryConnect(claim)
	n.must(err)
	return c
}

func (c *connection) end(expiry time.Duration, will bool) {
	c.n.Await(func(done func(error)) { c.End(expiry, will, func() { done(nil) }) })
}

func TestTakeover(t *testing.T) {
	for name, test := range map[string]struct {
		expiry, delay  time.Duration
		clean, resumes bool
		wills          int
	}{
		"resumed":                  {time.Hour, 0, false, true, 1},
		"resumed within the delay": {time.Hour, time.Minute, false, true, 0},
		"clean start":              {time.Hour, time.Minute, true, false, 1},
		"no expiry":                {0, time.Minute, false, false, 1},
	} {
		for _, hung := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", hung=", hung), func(t *testing.T) {
				n := start(t)
				gateway := n.wrap(n.AddGateway())
				old := n.connect(mqttstore.Claim{Expiry: test.expiry, Will: &mqttstore.Will{Delay: test.delay}})
				old.hung = hung
				old.Save([]byte("state"), n.must)
				n.MustDeclare(queueName)

				c := gateway.connect(mqttstore.Claim{Expiry: time.Hour, CleanStart: test.clean})
				n.expectWills(test.wills)
				n.expectError(mqttstore.ErrTakenOver, old.evicted)
				kept := gateway.Queue("", queueName) != nil
				if old.Present || c.Present != test.resumes || kept != test.resumes || (string(c.State) == "state") != test.resumes {
					t.Fatalf("present %t, state %q, queue %t", c.Present, c.State, kept)
				}
				gateway.MustDeclare(queueName)
				if hung {
					old.end(0, true)
				}
				n.Advance(61 * time.Second)
				n.expectWills(test.wills)
				if n.Queue("", queueName) == nil || c.evicted != nil {
					t.Error("the former owner has harmed its successor")
				}
			})
		}
	}
}

func TestNewOwnerDisplacesConsumer(t *testing.T) {
	n := start(t)
	q := n.MustDeclare(queueName)
	n.MustAppend(q.Partition(), brokertest.Batch("first", "second"))
	var got []string
	cancelled := 0
	for _, at := range []*node{n, n.wrap(n.AddGateway()), n} {
		at.connect(mqttstore.Claim{Expiry: time.Hour}).hung = true
		at.Queue("", queueName).Consume(&queues.ConsumerSpec{
			Session: at.Queues.OpenSession(), Exclusive: true, Credit: 1,
			Deliver:   func(ds []queues.Delivery) { got = append(got, string(ds[0].Record.Value)) },
			Cancelled: func(err error) { n.expectError(queues.ErrExclusive, err); cancelled++ },
		}, func(_ *queues.Consumer, err error) { n.must(err) })
		n.Advance(time.Second)
	}
	if !slices.Equal(got, []string{"first", "first", "first"}) || cancelled != 2 {
		t.Errorf("delivered %q, and cancelled %d consumers", got, cancelled)
	}
}

func TestRefusedClaimTakesNothing(t *testing.T) {
	n := start(t)
	old := n.connect(mqttstore.Claim{Expiry: time.Hour})
	n.MustDeclare(queueName)
	for clean, denied := range map[bool]access.Action{true: access.Delete, false: access.Consume} {
		_, err := n.tryConnect(mqttstore.Claim{CleanStart: clean, Expiry: time.Hour, Authorize: func(a access.Action, _ string) error {
			return map[access.Action]error{denied: access.ErrDenied}[a]
		}})
		n.expectError(access.ErrDenied, err)
	}
	_, err := n.tryConnect(mqttstore.Claim{Will: &mqttstore.Will{Data: make([]byte, 1<<20)}})
	n.expectError(mqttstore.ErrSessionTooLarge, err)
	n.must(old.evicted)
}

func TestDelayedWillAndExpiry(t *testing.T) {
	n := start(t)
	c := n.connect(mqttstore.Claim{Expiry: time.Hour, Will: &mqttstore.Will{Delay: 10 * time.Second}})
	n.MustDeclare(queueName)
	n.Advance(time.Second)
	c.end(20*time.Second, true)
	n.Advance(9 * time.Second)
	n.expectWills(0)
	n.Advance(2 * time.Second)
	n.expectWills(1)
	n.Advance(12 * time.Second)
	if n.MQTT.Stats().Sessions != 0 || n.Queue("", queueName) != nil || len(n.Metadata.Trash()) > 0 {
		t.Error("the session has not expired with its queue")
	}
}

// A restart gives a queue its whole expiry again. Without its state, the resumed session would lack its shared subscriptions.
func TestStateLastsAsLongAsTheQueue(t *testing.T) {
	n := start(t)
	n.MustDeclare(queueName)
	claim := mqttstore.Claim{Expiry: 20 * time.Second}
	c := n.connect(claim)
	c.Save([]byte("state"), n.must)
	c.end(claim.Expiry, false)
	n.Advance(15 * time.Second)
	n = n.wrap(n.Crash(false))
	n.Advance(10 * time.Second)
	c = n.connect(claim)
	if !c.Present || string(c.State) != "state" {
		t.Fatalf("present %t, state %q", c.Present, c.State)
	}
	c.end(claim.Expiry, false)
	n.Advance(30 * time.Second)
	if n.MQTT.Stats().Sessions != 0 || n.Queue("", queueName) != nil {
		t.Error("the session has not expired with its queue")
	}
}

func TestConnectAwaitsTheWill(t *testing.T) {
	n, attempts, published := start(t), 0, false
	n.MQTT.PublishWillsWith(func(_ *mqttstore.DueWill, done func(error)) {
		attempts++
		if attempts == 1 {
			done(replica.ErrBusy)
			return
		}
		n.Clock.AfterFunc(4*time.Second, func() { published = true; done(nil) })
	})
	n.connect(mqttstore.Claim{Will: &mqttstore.Will{}}).end(0, true)
	n.Advance(500 * time.Millisecond)
	n.connect(mqttstore.Claim{})
	if !published || attempts != 2 {
		t.Errorf("published %t, after %d attempts", published, attempts)
	}
}

func TestWillsAfterACrash(t *testing.T) {
	n := start(t)
	createUser := func(name string) {
		n.Metadata.PutUser(nil, &metadata.UserSpec{Name: name, Password: "secret"}, func(_ bool, err error) { n.must(err) })
		n.Metadata.SetPermission(nil, name, "/", ".*", ".*", ".*", n.must)
		n.Settle()
	}
	for _, name := range []string{"kept", "recreated"} {
		createUser(name)
		n.connect(mqttstore.Claim{ClientID: name, Who: n.Metadata.UserSnapshot().LoggedIn(access.Principal{}, name), Will: &mqttstore.Will{}})
	}
	n.Metadata.DeleteUser(nil, "recreated", n.must)
	n.connect(mqttstore.Claim{Will: &mqttstore.Will{}}).end(time.Hour, false)
	createUser("recreated")
	n = n.wrap(n.Crash(false))
	n.Advance(3 * time.Second)
	n.expectWills(2)
	for _, w := range *n.wills {
		if err := n.Authorize(w.Who, access.Produce, access.Resource{Type: access.Topic, Name: "t"}); (err == nil) != (w.ClientID == "kept") {
			t.Errorf("the will of %s: %v", w.ClientID, err)
		}
	}
}

func TestDeleteSession(t *testing.T) {
	n := start(t)
	c := n.connect(mqttstore.Claim{Expiry: time.Hour, Will: &mqttstore.Will{Delay: time.Minute}})
	n.MustDeclare(queueName)
	for _, want := range []error{nil, mqttstore.ErrUnknownSession} {
		n.expectError(want, n.Await(func(done func(error)) { n.MQTT.DeleteSession(nil, "/", "d", done) }))
	}
	n.expectError(mqttstore.ErrDeleted, c.evicted)
	n.expectWills(1)
}

// The sessions are so large that each shard's page ends at another one.
func TestListSessions(t *testing.T) {
	n := start(t)
	var want, got []string
	for i := range 60 {
		want = append(want, fmt.Sprintf("%02d", i))
		n.connect(mqttstore.Claim{ClientID: want[i], Will: &mqttstore.Will{Data: make([]byte, mqttstore.PageBytes/3)}})
	}
	for from, more := "", true; more; more = from != "" {
		n.must(n.Await(func(done func(error)) {
			n.MQTT.ListSessions("/", from, func(page []mqttstore.SessionInfo, next string, err error) {
				for _, s := range page {
					got = append(got, s.ClientID)
				}
				from = next
				done(err)
			})
		}))
	}
	if !slices.Equal(got, want) {
		t.Errorf("listed %q", got)
	}
}

// BenchmarkReconnect takes over one of 10,000 sessions with a will, on a node whose disk is in memory.
func BenchmarkReconnect(b *testing.B) {
	n := brokertest.Start(b, brokertest.Options{})
	n.MQTT.PublishWillsWith(func(_ *mqttstore.DueWill, done func(error)) { done(nil) })
	for i := 0; b.Loop(); i++ {
		claim := mqttstore.Claim{ClientID: strconv.Itoa(i % 10_000), Expiry: time.Hour, Will: &mqttstore.Will{}}
		if _, err := (&node{Node: n}).tryConnect(claim); err != nil {
			b.Fatal(err)
		}
	}
}

func TestAShortenedSessionTakesItsQueueAlong(t *testing.T) {
	n := start(t)
	n.MustDeclare(queueName)
	n.connect(mqttstore.Claim{Expiry: time.Hour}).end(5*time.Second, false)
	n.Advance(10 * time.Second)
	if n.Queue("", queueName) != nil {
		t.Error("the queue would resume the expired session")
	}
}
