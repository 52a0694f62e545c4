package brokertest

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/parameter"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// targets returns the names of the queues that a message goes to, sorted.
func targets(t *testing.T, r *queues.Router, exchange, key string) string {
	t.Helper()
	routes, err := r.Route([]byte(exchange), []byte(key), nil)
	if err != nil {
		t.Fatalf("routing %s/%s: %v", exchange, key, err)
	}
	var names []string
	for _, q := range routes.Queues {
		names = append(names, q.Name())
	}
	slices.Sort(names)
	return strings.Join(names, " ")
}

func bindingsOf(n *Node, tenant string) (list []metadata.Binding) {
	n.tb.Helper()
	n.Metadata.Bindings(tenant, func(all iter.Seq[metadata.Binding]) { list = slices.Collect(all) })
	n.Settle()
	return list
}

func TestDeclareBindRoute(t *testing.T) {
	n := Start(t, Options{})
	r := n.Queues.NewRouter("/")
	if got := targets(t, r, "", "q1"); got != "" {
		t.Errorf("a queue that does not exist: %q", got)
	}
	q, created, err := n.Declare(broker.QueueSpec{Name: "q1", Durable: true})
	if err != nil || !created || n.Queue("/", "q1") != q || n.Queue("", "q1") != q {
		t.Fatalf("declared %v %v %v", q, created, err)
	}
	n.MustDeclare("naïve queue/2")
	if got := targets(t, r, "", "q1"); got != "q1" {
		t.Errorf("the default exchange leads to %q", got)
	}
	if err := n.DeclareExchangeOf("topic", "logs"); err != nil {
		t.Fatal(err)
	}
	for _, x := range []metadata.Binding{
		{Source: "logs", Destination: "q1", Key: "kern.#"},
		{Source: "logs", Destination: "naïve queue/2", Key: "*.critical"},
		{Source: "amq.fanout", Destination: "logs", ToExchange: true},
	} {
		if err := n.Binds(x); err != nil {
			t.Fatal(err)
		}
	}
	check := func() {
		t.Helper()
		for _, c := range []struct{ exchange, key, want string }{
			{"logs", "kern", "q1"},
			{"logs", "kern.critical", "naïve queue/2 q1"},
			{"logs", "a.b", ""},
			{"amq.fanout", "kern.x.y", "q1"},
			{"", "naïve queue/2", "naïve queue/2"},
		} {
			for range 2 { // first computed, then cached
				if got := targets(t, r, c.exchange, c.key); got != c.want {
					t.Errorf("%s/%s leads to %q, want %q", c.exchange, c.key, got, c.want)
				}
			}
		}
	}
	check()
	n = n.Restart()
	r = n.Queues.NewRouter("")
	check()
	if list := bindingsOf(n, "/"); len(list) != 3 || list[2].Destination != "logs" || !list[2].ToExchange {
		t.Errorf("bindings: %+v", list)
	}
	if _, err := r.Route([]byte("nix"), nil, nil); !errors.Is(err, broker.ErrUnknownExchange) ||
		err.Error() != "no exchange 'nix' in vhost '/'" {
		t.Errorf("an unknown exchange: %v", err)
	}
	if _, err := r.Route([]byte("amq.rabbitmq.trace"), nil, nil); !errors.Is(err, broker.ErrInternalExchange) {
		t.Errorf("an internal exchange: %v", err)
	}
	messages := int64(-1)
	err = n.Ask(func(done func(error)) {
		n.DeleteQueue(nil, n.Queue("/", "q1"), true, true, func(m int64, err error) { messages = m; done(err) })
	})
	if err != nil || messages != 0 || n.Queue("/", "q1") != nil {
		t.Fatalf("deleted with %d messages: %v", messages, err)
	}
	if got := targets(t, r, "logs", "kern.critical"); got != "naïve queue/2" {
		t.Errorf("after the deletion the key leads to %q", got)
	}
	n.MustDeclare("q1")
	if got := targets(t, r, "logs", "kern.critical"); got != "naïve queue/2" {
		t.Errorf("a recreated queue has the old one's bindings: %q", got)
	}
}

func TestRedeclare(t *testing.T) {
	n := Start(t, Options{})
	args := route.Table(route.AppendInteger(route.AppendText(nil, "x-queue-type", "classic"), "x-message-ttl", 1000))
	owner := n.Queues.OpenSession()
	declare := func(s broker.QueueSpec) error {
		s.Name = "q"
		_, created, err := n.Declare(s)
		if created {
			t.Error("created again")
		}
		return err
	}
	if _, created, err := n.Declare(broker.QueueSpec{Name: "q", Durable: true, Arguments: args}); err != nil || !created {
		t.Fatal(created, err)
	}
	for _, c := range []struct {
		spec broker.QueueSpec
		want string
	}{
		{broker.QueueSpec{Durable: true, Arguments: args}, ""},
		{broker.QueueSpec{Durable: true, Arguments: route.AppendText(route.AppendInteger(nil, "x-message-ttl", 1000), "x-else", "is ignored")}, ""},
		{broker.QueueSpec{Durable: true, Arguments: route.Table("\x0dx-message-ttlI\x00\x00\x03\xe8")}, ""},
		{broker.QueueSpec{Arguments: args}, "inequivalent arg 'durable' for queue 'q' in vhost '/': received 'false' but current is 'true'"},
		{broker.QueueSpec{Durable: true, AutoDelete: true, Arguments: args}, "inequivalent arg 'auto_delete' for queue 'q' in vhost '/': received 'true' but current is 'false'"},
		{broker.QueueSpec{Durable: true}, "inequivalent arg 'x-message-ttl' for queue 'q' in vhost '/': received none but current is the value '1000' of type 'long'"},
		{broker.QueueSpec{Durable: true, Arguments: route.AppendInteger(nil, "x-message-ttl", 5)}, "inequivalent arg 'x-message-ttl' for queue 'q' in vhost '/': received '5' but current is '1000'"},
		{broker.QueueSpec{Durable: true, Arguments: route.AppendText(args, "x-overflow", "drop-head")}, "inequivalent arg 'x-overflow' for queue 'q' in vhost '/': received the value 'drop-head' of type 'longstr' but current is none"},
		{broker.QueueSpec{Durable: true, Exclusive: owner, Arguments: args}, "cannot obtain exclusive access to locked queue 'q' in vhost '/'. It could be originally declared on another connection or the exclusive property value does not match that of the original declaration."},
	} {
		err := declare(c.spec)
		if c.want == "" && err != nil || c.want != "" && (err == nil || err.Error() != c.want) {
			t.Errorf("%+v: %v, want %s", c.spec, err, c.want)
		}
	}
	n.Create("topic", 2)
	_, created, err := n.Declare(broker.QueueSpec{Name: "topic", Durable: true})
	if err != nil || created || len(n.QueuesOf("/", "topic")) != 2 {
		t.Errorf("the name of a topic: %v, %v, %v", created, err, n.QueuesOf("/", "topic"))
	}
	single := n.Create("single", 1)
	if q, created, err := n.Declare(broker.QueueSpec{Name: "single", Durable: true}); err != nil ||
		created || q != n.Queue("/", "single") || q.Topic() != single {
		t.Errorf("the name of a topic of one partition: %v %v", created, err)
	}
	if _, err := n.TryCreate("q", 1); !errors.Is(err, broker.ErrTopicExists) {
		t.Errorf("a topic of a queue's name: %v", err)
	}
	if err := n.DeclareExchangeOf("direct", "x"); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		spec metadata.ExchangeSpec
		want string
	}{
		{metadata.ExchangeSpec{Name: "x", Type: "direct", Durable: true}, ""},
		{metadata.ExchangeSpec{Name: "amq.direct", Type: "direct", Durable: true}, ""},
		{metadata.ExchangeSpec{Name: "x", Type: "fanout", Durable: true}, "inequivalent arg 'type' for exchange 'x' in vhost '/': received 'fanout' but current is 'direct'"},
		{metadata.ExchangeSpec{Name: "x", Type: "direct"}, "inequivalent arg 'durable' for exchange 'x' in vhost '/': received 'false' but current is 'true'"},
		{metadata.ExchangeSpec{Name: "x", Type: "direct", Durable: true, Arguments: route.AppendText(nil, "alternate-exchange", "ae")}, "inequivalent arg 'alternate-exchange' for exchange 'x' in vhost '/': received the value 'ae' of type 'longstr' but current is none"},
		{metadata.ExchangeSpec{Name: "amq.mine", Type: "direct"}, "exchange name 'amq.mine' contains reserved prefix 'amq.*'"},
		{metadata.ExchangeSpec{Name: "", Type: "direct"}, "operation not permitted on the default exchange"},
		{metadata.ExchangeSpec{Name: "y", Type: "strange"}, "unknown exchange type 'strange'"},
	} {
		if err := n.Declares(&c.spec); c.want == "" && err != nil || c.want != "" && (err == nil || err.Error() != c.want) {
			t.Errorf("%+v: %v, want %s", c.spec, err, c.want)
		}
	}
}

func TestExclusiveAndTransient(t *testing.T) {
	n := Start(t, Options{})
	mine, other := n.Queues.OpenSession(), n.Queues.OpenSession()
	q, _, err := n.Declare(broker.QueueSpec{Name: "mine", Durable: true, Exclusive: mine})
	if err != nil || q.Definition().Durable || !q.Definition().Exclusive {
		t.Fatal(q, err)
	}
	for _, name := range []string{"passing", "passing2"} {
		if _, _, err := n.Declare(broker.QueueSpec{Name: name}); err != nil {
			t.Fatal(err)
		}
	}
	n.MustDeclare("stays")
	if err := n.Declares(&metadata.ExchangeSpec{Name: "brief", Type: "fanout"}); err != nil {
		t.Fatal(err)
	}
	if q.CheckLock(mine) != nil || !errors.Is(q.CheckLock(other), broker.ErrLocked) || !errors.Is(q.CheckLock(nil), broker.ErrLocked) {
		t.Error("the lock does not hold, or not for its owner")
	}
	bind := func(by *queues.Session) error {
		return n.Ask(func(done func(error)) {
			n.Metadata.Bind(nil, &metadata.Binding{Source: "amq.direct", Destination: "mine", Key: "k"}, by.Number(), done)
		})
	}
	if err := bind(other); !errors.Is(err, broker.ErrLocked) {
		t.Errorf("bound by another: %v", err)
	}
	if err := bind(mine); err != nil {
		t.Error(err)
	}
	if _, _, err := n.Declare(broker.QueueSpec{Name: "mine", Exclusive: mine}); err != nil {
		t.Errorf("declared again by its owner: %v", err)
	}
	if n.Metadata.Topic("mine") != nil || n.Metadata.Topic("passing") == nil {
		t.Error("Kafka sees the exclusive queue, or not the other")
	}
	ended := false
	n.EndExclusive(mine, func() { ended = true })
	n.Settle()
	if !ended || n.Queue("/", "mine") != nil || !q.Deleted() || len(bindingsOf(n, "/")) != 0 {
		t.Error("the exclusive queue outlives its session")
	}
	if _, _, err := n.Declare(broker.QueueSpec{Name: "mine", Exclusive: other}); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		n = n.Crash(false)
		n.Settle()
		<-n.Ready()
		var left []string
		for q := range n.ListQueues("/") {
			left = append(left, q.Name())
		}
		if !slices.Equal(left, []string{"stays"}) || n.Metadata.Exchange("/", "brief") != nil {
			t.Errorf("after a restart there are %v, and %v", left, n.Metadata.Exchange("/", "brief"))
		}
	}
}

func TestTenants(t *testing.T) {
	n := Start(t, Options{})
	create := func(name string) error {
		return n.Ask(func(done func(error)) {
			n.Metadata.CreateTenant(nil, name, metadata.TenantInfo{Description: "d"}, func(_ bool, err error) { done(err) })
		})
	}
	if _, _, err := n.Declare(broker.QueueSpec{Tenant: "acme", Name: "q", Durable: true}); !errors.Is(err, broker.ErrUnknownTenant) {
		t.Errorf("in a tenant that does not exist: %v", err)
	}
	if err := create("acme"); err != nil {
		t.Fatal(err)
	}
	q, _, err := n.Declare(broker.QueueSpec{Tenant: "acme", Name: "q", Durable: true})
	if err != nil {
		t.Fatal(err)
	}
	same := n.MustDeclare("q")
	if q == same || n.Queue("acme", "q") != q || n.Queue("/", "q") != same ||
		n.Metadata.Topic("q") != same.Topic() || n.Metadata.TopicByID(q.Topic().UUID) != nil {
		t.Error("two tenants share a queue")
	}
	if err := n.Binds(metadata.Binding{Tenant: "acme", Source: "amq.direct", Destination: "q", Key: "k"}); err != nil {
		t.Fatal(err)
	}
	if got := targets(t, n.Queues.NewRouter("acme"), "amq.direct", "k"); got != "q" {
		t.Errorf("in the tenant the key leads to %q", got)
	}
	if got := targets(t, n.Queues.NewRouter("/"), "amq.direct", "k"); got != "" {
		t.Errorf("in the default tenant the key leads to %q", got)
	}
	n = n.Restart()
	if got := slices.Collect(n.Metadata.Tenants()); !slices.Equal(got, []string{"/", "acme"}) {
		t.Errorf("tenants: %v", got)
	}
	if err := n.Ask(func(done func(error)) { n.DeleteTenant(nil, "/", done) }); !errors.Is(err, broker.ErrDefaultTenant) {
		t.Errorf("deleting the default tenant: %v", err)
	}
	if err := n.Ask(func(done func(error)) { n.DeleteTenant(nil, "acme", done) }); err != nil {
		t.Fatal(err)
	}
	if n.Metadata.Tenant("acme") || n.Queue("acme", "q") != nil || n.Queue("/", "q") == nil {
		t.Error("the tenant is not gone, or more than it")
	}
	if err := create("acme"); err != nil || n.Queue("acme", "q") != nil {
		t.Errorf("the tenant that was created anew has the old one's queue: %v", err)
	}
	if _, err := n.Queues.NewRouter("nix").Route([]byte("amq.direct"), nil, nil); !errors.Is(err, broker.ErrUnknownExchange) {
		t.Errorf("in a tenant that does not exist: %v", err)
	}
}

// TestDeclarationsDoNotWait declares, binds and deletes without waiting for
// answers: they keep their order.
func TestDeclarationsDoNotWait(t *testing.T) {
	n := Start(t, Options{})
	var errs []error
	note := func(err error) { errs = append(errs, err) }
	spec := func(durable bool) *broker.QueueSpec {
		return &broker.QueueSpec{Name: "q", Durable: durable, Settings: queues.DefaultQueueSettings()}
	}
	var routed []*queues.Queue
	declared := func(q *queues.Queue, _ bool, err error) { routed = append(routed, q); note(err) }
	n.DeclareQueue(nil, spec(true), declared)
	n.DeclareQueue(nil, spec(true), declared)
	n.DeclareQueue(nil, spec(false), declared)
	n.Metadata.DeclareExchange(nil, &metadata.ExchangeSpec{Name: "x", Type: "fanout"}, func(_ bool, err error) { note(err) })
	n.Metadata.Bind(nil, &metadata.Binding{Source: "x", Destination: "q"}, 0, note)
	n.Settle()
	routed = slices.DeleteFunc(routed, func(q *queues.Queue) bool { return q == nil })
	if len(errs) != 5 || len(routed) != 2 || routed[0] != routed[1] {
		t.Fatalf("%v %v", errs, routed)
	}
	refused := 0
	for _, err := range errs {
		if errors.Is(err, broker.ErrNotEquivalent) {
			refused++
		} else if err != nil {
			t.Error(err)
		}
	}
	if got := targets(t, n.Queues.NewRouter("/"), "x", ""); refused != 1 || got != "q" {
		t.Errorf("%d refused, bound to %q", refused, got)
	}
}

// Routing a cached key does not allocate.
func TestRouterAllocatesNothing(t *testing.T) {
	n := Start(t, Options{})
	n.MustDeclare("q")
	if err := n.Binds(metadata.Binding{Source: "amq.topic", Destination: "q", Key: "a.*"}); err != nil {
		t.Fatal(err)
	}
	r := n.Queues.NewRouter("/")
	exchange, key := []byte("amq.topic"), []byte("a.b")
	if allocs := testing.AllocsPerRun(100, func() {
		if found, err := r.Route(exchange, key, nil); err != nil || len(found.Queues) != 1 {
			t.Fatal(found, err)
		}
	}); allocs != 0 {
		t.Errorf("%v allocations", allocs)
	}
}

// consume starts a consumer on a session that takes no deliveries.
func consume(t *testing.T, n *Node, q *queues.Queue, s *queues.Session) *queues.Consumer {
	t.Helper()
	var c *queues.Consumer
	q.Consume(&queues.ConsumerSpec{Session: s, Deliver: func([]queues.Delivery) {}}, func(got *queues.Consumer, err error) {
		if err != nil {
			t.Fatal(err)
		}
		c = got
	})
	n.Settle()
	return c
}

func TestAutoDeleteQueue(t *testing.T) {
	n := Start(t, Options{})
	declare := func() *queues.Queue {
		q, _, err := n.Declare(broker.QueueSpec{Name: "auto", Durable: true, AutoDelete: true})
		if err != nil {
			t.Fatal(err)
		}
		return q
	}
	declare()
	n = n.Restart()
	q := n.Queue("/", "auto")
	if q == nil {
		t.Fatal("it is gone, and never had a consumer")
	}
	first, second := consume(t, n, q, n.Queues.OpenSession()), n.Queues.OpenSession()
	consume(t, n, q, second)
	first.Cancel(nil)
	n.Settle()
	if n.Queue("/", "auto") != q {
		t.Fatal("it is gone, and has a consumer")
	}
	second.Close(nil)
	n.Settle()
	if n.Queue("/", "auto") != nil || !q.Deleted() {
		t.Fatal("it outlives its last consumer")
	}
	stays := n.MustDeclare("stays")
	consume(t, n, stays, n.Queues.OpenSession()).Cancel(nil)
	n.Settle()
	if n.Queue("/", "stays") == nil {
		t.Fatal("another queue is gone with its last consumer")
	}
}

func TestQueueExpires(t *testing.T) {
	n := Start(t, Options{})
	settings := queues.DefaultQueueSettings()
	settings.Expires = 10_000
	spec := broker.QueueSpec{Name: "q", Durable: true, Settings: settings}
	q, _, err := n.Declare(spec)
	if err != nil {
		t.Fatal(err)
	}
	n.Advance(9 * time.Second)
	if again, _, err := n.Declare(spec); err != nil || again != q {
		t.Fatal("declaring it again", err)
	}
	n.Advance(9 * time.Second)
	c := consume(t, n, q, n.Queues.OpenSession())
	n.Advance(time.Minute)
	if n.Queue("/", "q") != q {
		t.Fatal("it has expired while it was used")
	}
	c.Cancel(nil)
	n.Advance(9 * time.Second)
	q.Get(n.Queues.OpenSession(), true, nil, func(*queues.Delivery, int64, bool, error) {})
	n.Advance(9 * time.Second)
	if n.Queue("/", "q") != q {
		t.Fatal("it has expired soon after a get")
	}
	n.Advance(2 * time.Second)
	if n.Queue("/", "q") != nil || !q.Deleted() {
		t.Fatal("it does not expire")
	}
	if _, _, err := n.Declare(spec); err != nil {
		t.Fatal(err)
	}
	n = n.Restart()
	n.Advance(9 * time.Second)
	if n.Queue("/", "q") == nil {
		t.Fatal("it has expired soon after a restart")
	}
	n.Advance(2 * time.Second)
	if n.Queue("/", "q") != nil {
		t.Fatal("it does not expire after a restart")
	}
}

func TestUsers(t *testing.T) {
	n := Start(t, Options{})
	if !n.Metadata.Authenticate("guest", "guest", true) ||
		n.Metadata.Authenticate("guest", "guest", false) || !n.Metadata.MayEnter("guest", "/") {
		t.Error("the default user is not let in, or from afar")
	}
	created := false
	put := func(s *metadata.UserSpec) error {
		return n.Ask(func(done func(error)) { n.Metadata.PutUser(nil, s, func(c bool, err error) { created = c; done(err) }) })
	}
	if err := put(&metadata.UserSpec{Name: "app", Password: "secret"}); err != nil || !created {
		t.Fatal(created, err)
	}
	allow := func(tenant string) error {
		return n.Ask(func(done func(error)) { n.Metadata.SetPermission(nil, "app", tenant, "^q", "", ".*", done) })
	}
	if err := allow("acme"); !errors.Is(err, broker.ErrUnknownTenant) {
		t.Errorf("a permission in a tenant that does not exist: %v", err)
	}
	if err := allow("/"); err != nil {
		t.Fatal(err)
	}
	n = n.Crash(false)
	n.Settle()
	who := access.Principal{Name: "app"}
	may := func(a access.Action, name string) bool {
		return n.Authorize(who, a, access.Resource{Tenant: "/", Type: access.Topic, Name: name}) == nil
	}
	if !n.Metadata.Authenticate("app", "secret", false) || !may(access.Create, "q1") ||
		may(access.Create, "x") || may(access.Produce, "q1") || !may(access.Consume, "x") {
		t.Error("the user, or what it may do, has changed by a crash")
	}
	if n.Authorize(access.Principal{Loopback: true}, access.Create, access.Resource{}) != nil ||
		n.Authorize(access.Principal{}, access.Create, access.Resource{}) == nil {
		t.Error("who gives no name is trusted on this machine alone")
	}
	if err := n.Ask(func(done func(error)) { n.Metadata.DeleteUser(nil, "app", done) }); err != nil || n.Metadata.User("app") != nil {
		t.Error(err)
	}
	if err := n.Ask(func(done func(error)) { n.Metadata.ClearPermission(nil, "app", "/", done) }); !errors.Is(err, broker.ErrUnknownUser) {
		t.Error(err)
	}
}

func TestPolicies(t *testing.T) {
	n := Start(t, Options{})
	put := func(p metadata.Policy) {
		t.Helper()
		if err := n.Ask(func(done func(error)) { n.Metadata.PutPolicy(nil, &p, func(_ bool, err error) { done(err) }) }); err != nil {
			t.Fatal(err)
		}
	}
	declare := func(name string, change func(*queues.QueueSettings), args ...route.Table) *queues.Queue {
		t.Helper()
		settings := queues.DefaultQueueSettings()
		change(&settings)
		q, _, err := n.Declare(broker.QueueSpec{Name: name, Durable: true, Settings: settings, Arguments: slices.Concat(args...)})
		if err != nil {
			t.Fatal(err)
		}
		return q
	}
	plain := declare("work.plain", func(*queues.QueueSettings) {})
	tight := declare("work.tight", func(s *queues.QueueSettings) {
		s.MaxLength, s.DeadLetter, s.DeadLetterExchange, s.DeadLetterKey, s.Overflow = 10, true, "own", "key", queues.RejectPublish
	}, route.AppendText(nil, "x-overflow", "reject-publish"))
	definition := route.AppendText(
		route.AppendText(route.AppendInteger(nil, "max-length", 50), "dead-letter-exchange", "dlx"),
		"overflow",
		"reject-publish-dlx",
	)
	put(metadata.Policy{
		Name:       "work",
		Pattern:    "^work",
		ApplyTo:    route.ToQueues,
		Definition: route.AppendInteger(definition, "retry-first-ms", 100),
	})
	wantPolicySettings(t, plain, "50 true true dlx, 2 100")
	wantPolicySettings(t, tight, "10 true false own,key 1 100")
	later := declare("work.later", func(*queues.QueueSettings) {})
	wantPolicySettings(t, later, "50 true true dlx, 2 100")
	wantPolicySettings(t, n.MustDeclare("other"), "-1 false false , 0 0")
	put(metadata.Policy{
		Name:       "all",
		Operator:   true,
		Pattern:    "",
		ApplyTo:    route.ToAll,
		Definition: route.AppendText(route.AppendInteger(nil, "max-length", 20), "overflow", "drop-head"),
	})
	wantPolicySettings(t, plain, "20 true true dlx, 0 100")
	wantPolicySettings(t, tight, "10 true false own,key 1 100")
	n = n.Crash(false)
	n.Settle()
	plain = n.Queue("/", "work.plain")
	wantPolicySettings(t, plain, "20 true true dlx, 0 100")
	if _, _, err := n.Declare(broker.QueueSpec{Name: "work.plain", Durable: true}); err != nil {
		t.Errorf("under a policy it is not what it was declared as: %v", err)
	}
	var names []string
	n.Metadata.Policies("/", false, func(list []*metadata.Policy) {
		for _, p := range list {
			names = append(names, p.Name)
		}
	})
	for _, p := range []struct {
		name     string
		operator bool
	}{{"work", false}, {"all", true}} {
		if err := n.Ask(func(done func(error)) { n.Metadata.DeletePolicy(nil, "/", p.name, p.operator, done) }); err != nil {
			t.Fatal(err)
		}
	}
	wantPolicySettings(t, plain, "-1 false false , 0 0")
	wantPolicySettings(t, n.Queue("/", "work.tight"), "10 true false own,key 1 0")
	err := n.Ask(func(done func(error)) { n.Metadata.DeletePolicy(nil, "/", "work", false, done) })
	if !errors.Is(err, broker.ErrUnknownPolicy) || !slices.Equal(names, []string{"work"}) {
		t.Errorf("%v, policies were %v", err, names)
	}
}

// wantPolicySettings compares the settings of a queue that the policies of TestPolicies change.
func wantPolicySettings(t *testing.T, q *queues.Queue, want string) {
	t.Helper()
	s := q.Settings()
	got := fmt.Sprintf("%d %t %t %s,%s %d %d",
		s.MaxLength, s.DeadLetter, s.KeepKeys, s.DeadLetterExchange, s.DeadLetterKey, s.Overflow, s.Retry.First)
	if got != want {
		t.Errorf("%s: %s, want %s", q.Name(), got, want)
	}
}

// The limit on queues still applies after a restart. The test ends with three queues, one of
// them created by Node.tidy.
func TestLimitOfQueuesCountsAfterARestart(t *testing.T) {
	n := Start(t, Options{Store: small})
	n.MustDeclare("a")
	n.MustDeclare("b")
	n.tidy(t)
	if n.Store.Stats().Checkpoints.Load() == 0 {
		t.Error("no checkpoint was taken: the test shows nothing")
	}
	n = n.Restart()
	limit := &metadata.Parameter{Key: metadata.ParameterKey{Component: parameter.TenantLimits, Name: parameter.MaxQueues}, Value: []byte("3")}
	if err := n.Ask(func(done func(error)) { n.Metadata.PutParameter(nil, limit, func(_ bool, err error) { done(err) }) }); err != nil {
		t.Fatal(err)
	}
	full := func() {
		t.Helper()
		var tooMany *metadata.QueueLimitError
		if _, _, err := n.Declare(broker.QueueSpec{Name: "c", Durable: true}); !errors.As(err, &tooMany) {
			t.Errorf("declaring one more: %v", err)
		}
	}
	full()
	if err := n.Ask(func(done func(error)) {
		n.DeleteQueue(nil, n.Queue("", "a"), false, false, func(_ int64, err error) { done(err) })
	}); err != nil {
		t.Fatal(err)
	}
	n.MustDeclare("b2")
	full()
}
