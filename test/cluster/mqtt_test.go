package cluster

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	paho "github.com/eclipse/paho.mqtt.golang"

	"github.com/polylog-mq/polylog/test/harness"
	"github.com/polylog-mq/polylog/test/pki"
)

var mqttKills = flag.Int("mqtt-kills", 1, "how often a node is killed under MQTT clients")

// TestMQTTSurvivesKills kills the nodes in turn. Their devices continue at the next node.
func TestMQTTSurvivesKills(t *testing.T) {
	t.Parallel()
	servers := three(t, harness.WithMQTT)
	f := startDevices(t, servers)
	for round := range uint64(*mqttKills) {
		id := round%3 + 1
		until(t, servers[1], "spread", spread)
		safe(t, servers[id%3+1], id)
		f.expectWills(id)
		killed := time.Now()
		servers[id].Kill()
		f.down.Store(id)
		resumed := f.progress()
		for _, d := range f.devices {
			if d.home == id {
				t.Logf("%s receives again after %.1f s", d.id, resumed[d].Sub(killed).Seconds())
			}
		}
		servers[id].Restart()
		f.down.Store(0)
	}
	f.verify()
}

// TestShedDeviceGetsNoLateWill cuts a node off. One of its devices stays away, and the other continues at another
// node. When the cut heals, the node must publish only the first one's will, and leave the second one's session alone.
func TestShedDeviceGetsNoLateWill(t *testing.T) {
	t.Parallel()
	network := threeProxied(t, harness.WithMQTT)
	var lost, got topicSet
	connect := func(node uint64, id string) paho.Client {
		o := mqttOptions("tcp://" + network.servers[node].Address("mqtt")).SetClientID(id).SetCleanSession(false)
		o.SetWill("state/"+id, "gone", 1, true).SetDefaultPublishHandler(got.add)
		return connectMQTT(t, o.SetConnectionLostHandler(func(paho.Client, error) { lost.Store(fmt.Sprint(id, " at ", node), true) }))
	}
	connect(3, "absent")
	check(t, outcome(t.Context(), connect(3, "moved").Subscribe("orders", 1, nil)))

	heal := network.isolate(3)
	lost.await(t, "a handler of lost connections", "absent at 3", "moved at 3")
	moved := connect(1, "moved")
	check(t, outcome(t.Context(), moved.Publish("state/moved", 1, true, "online")))
	heal()

	watcher := connect(3, "watcher")
	check(t, outcome(t.Context(), watcher.Subscribe("state/absent", 1, nil)))
	got.await(t, "the watcher", "state/absent")
	state := make(chan string, 2)
	check(t, outcome(t.Context(), watcher.Subscribe("state/moved", 1, func(_ paho.Client, m paho.Message) { state <- string(m.Payload()) })))
	if is := <-state; is != "online" {
		t.Errorf("the device that has moved is %s", is)
	}
	check(t, outcome(t.Context(), watcher.Publish("orders", 1, false, "m")))
	got.await(t, "the device that has moved", "orders")
}

func TestMQTTSurvivesRestartsOfASingleNode(t *testing.T) {
	t.Parallel()
	s := harness.Start(t, harness.WithMQTT)
	f := startDevices(t, map[uint64]*harness.Server{1: s})
	for _, end := range []func(){s.Kill, func() { s.Stop() }} {
		f.expectWills(1)
		end()
		s.Restart()
	}
	f.verify()
}

func TestMQTTOverTLSAndWebSocket(t *testing.T) {
	t.Parallel()
	authority, err := pki.New(t.TempDir())
	check(t, err)
	s := harness.Start(t, append(authority.Flags("mqtt", true), harness.WithMQTT,
		"--mqtt-websocket-tls-listen=127.0.0.1:0", "--mqtt-tls-login-from=common_name")...)
	for _, command := range [][]string{{"user", "create", "pump"}, {"permission", "set", "pump"}} {
		if _, errs, code := s.CLI("a-long-password\n", command...); code != 0 {
			t.Fatal(errs)
		}
	}
	var got topicSet
	watcher := connectMQTT(t, mqttOptions("ws://"+s.Address("mqtt-ws")+"/mqtt"))
	check(t, outcome(t.Context(), watcher.Subscribe("#", 1, got.add)))
	for name, known := range map[string]bool{"pump": true, "stranger": false} {
		certificate, err := authority.Issue(name, name)
		check(t, err)
		for _, url := range []string{"tls://" + s.Address("mqtts"), "wss://" + s.Address("mqtt-wss") + "/ws"} {
			o := mqttOptions(url).SetTLSConfig(authority.Client(certificate))
			if known {
				check(t, outcome(t.Context(), connectMQTT(t, o).Publish(url, 1, false, make([]byte, 100_000))))
				got.await(t, "the watcher", url)
			} else if outcome(t.Context(), paho.NewClient(o).Connect()) == nil {
				t.Errorf("%s admits the certificate of an unknown user", url)
			}
		}
	}
}

func mqttOptions(url string) *paho.ClientOptions {
	return paho.NewClientOptions().AddBroker(url).SetProtocolVersion(4).SetAutoReconnect(false)
}

func connectMQTT(t *testing.T, o *paho.ClientOptions) (c paho.Client) {
	t.Helper()
	harness.Eventually(t, func() error {
		c = paho.NewClient(o)
		return outcome(t.Context(), c.Connect())
	})
	t.Cleanup(func() { c.Disconnect(0) })
	return c
}

func outcome(ctx context.Context, token paho.Token) error {
	select {
	case <-token.Done():
		return token.Error()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// topicSet holds the topics on which a client has received a message.
type topicSet struct{ sync.Map }

func (s *topicSet) add(_ paho.Client, m paho.Message) { s.Store(m.Topic(), true) }

func (s *topicSet) await(t *testing.T, client string, topics ...string) {
	t.Helper()
	for _, topic := range topics {
		eventually(t, client+" has received "+topic, func() bool { _, ok := s.Load(topic); return ok })
	}
}

// burst is how many messages a device has in flight. One of each burst is retained.
const burst = 4

// deviceLoad has a persistent and a clean session for each node. Every device publishes numbered messages,
// each on a topic of its own, and subscribes to everything.
type deviceLoad struct {
	t       *testing.T
	urls    map[uint64]string
	devices []*device
	down    atomic.Uint64 // the node whose devices use the next one, or 0
	wills   []string      // the topics of the wills that are due
}

type device struct {
	id           string
	home         uint64
	persistent   bool
	acknowledged atomic.Int64 // all lower numbers have had their PUBACK
	link         atomic.Pointer[deviceLink]
	received     topicSet
	outOfOrder   atomic.Pointer[string] // the first topic that came before its predecessor
	lostSession  atomic.Bool
}

// deviceLink is a connection that the server has accepted.
type deviceLink struct {
	node          uint64
	will          string
	firstDelivery atomic.Pointer[time.Time]
}

func numberedTopic(id string, n int64) string { return id + "/" + strconv.FormatInt(n, 10) }

func startDevices(t *testing.T, servers map[uint64]*harness.Server) *deviceLoad {
	f := &deviceLoad{t: t, urls: map[uint64]string{}}
	for node, s := range servers {
		f.urls[node] = "tcp://" + s.Address("mqtt")
		d := &device{id: fmt.Sprint("persistent-", node), home: node, persistent: true}
		f.devices = append(f.devices, d, &device{id: fmt.Sprint("clean-", node), home: node})
		f.subscribeAll(mqttOptions(f.urls[node]).SetClientID(d.id).SetCleanSession(false), nil).Disconnect(1000)
	}
	for _, d := range f.devices {
		go func() {
			for i := 0; t.Context().Err() == nil; i++ {
				f.connect(d, &deviceLink{node: f.nodeOf(d), will: fmt.Sprint("will/", d.id, "/", i)})
				<-time.After(50 * time.Millisecond)
			}
		}()
	}
	return f
}

func (f *deviceLoad) subscribeAll(o *paho.ClientOptions, handle paho.MessageHandler) (c paho.Client) {
	harness.Eventually(f.t, func() error {
		ctx, cancel := context.WithTimeout(f.t.Context(), 20*time.Second)
		defer cancel()
		c = connectMQTT(f.t, o)
		return outcome(ctx, c.Subscribe("#", 1, handle))
	})
	return c
}

func (f *deviceLoad) nodeOf(d *device) uint64 {
	if f.down.Load() == d.home {
		return d.home%3 + 1
	}
	return d.home
}

// connect runs a connection until it breaks, or the device's own node is back.
func (f *deviceLoad) connect(d *device, l *deviceLink) {
	ctx, end := context.WithCancel(f.t.Context())
	defer end()
	c := paho.NewClient(mqttOptions(f.urls[l.node]).SetClientID(d.id).SetCleanSession(!d.persistent).SetWill(l.will, "lost", 1, true).
		SetDefaultPublishHandler(d.receiver(l)).SetConnectionLostHandler(func(paho.Client, error) { end() }))
	connected := c.Connect().(*paho.ConnectToken)
	if outcome(ctx, connected) != nil {
		return
	}
	defer c.Disconnect(0)
	d.link.Store(l)
	if d.persistent && !connected.SessionPresent() {
		d.lostSession.Store(true)
	}
	go func() { // Paho's calls can block after the connection has broken
		defer end()
		ok := d.persistent || outcome(ctx, c.Subscribe("#", 1, nil)) == nil
		for tick := time.Tick(100 * time.Millisecond); ok && f.nodeOf(d) == l.node; <-tick {
			ok = d.publishBurst(ctx, c)
		}
	}()
	<-ctx.Done()
}

// publishBurst starts at the first message without a PUBACK.
func (d *device) publishBurst(ctx context.Context, c paho.Client) bool {
	var tokens []paho.Token
	first := d.acknowledged.Load()
	for n := first; n < first+burst; n++ {
		tokens = append(tokens, c.Publish(numberedTopic(d.id, n), 1, n%burst == 0, fmt.Sprint(d.id, " ", n)))
	}
	for i, token := range tokens {
		if outcome(ctx, token) != nil {
			return false
		}
		d.acknowledged.CompareAndSwap(first+int64(i), first+int64(i)+1)
	}
	return true
}

// receiver allows repeats but no gaps: in a persistent session ever, and in a clean one from a sender's first message.
func (d *device) receiver(l *deviceLink) paho.MessageHandler {
	first := map[string]int64{}
	return func(c paho.Client, m paho.Message) {
		if m.Retained() {
			return
		}
		l.firstDelivery.CompareAndSwap(nil, new(time.Now()))
		defer d.received.add(c, m)
		var sender string
		var n int64
		if _, err := fmt.Sscan(string(m.Payload()), &sender, &n); err != nil {
			return // a will
		}
		if _, known := first[sender]; !known && !d.persistent {
			first[sender] = n
		}
		if _, ok := d.received.Load(numberedTopic(sender, n-1)); !ok && n > first[sender] {
			d.outOfOrder.CompareAndSwap(nil, new(m.Topic()))
		}
	}
}

// progress waits until every device publishes and receives at the node where it belongs. It returns the
// time of each connection's first delivery.
func (f *deviceLoad) progress() map[*device]*time.Time {
	f.t.Helper()
	resumed := map[*device]*time.Time{}
	for _, d := range f.devices {
		before := d.acknowledged.Load()
		eventually(f.t, d.id+" publishes and receives", func() bool {
			if l := d.link.Load(); l != nil && l.node == f.nodeOf(d) {
				resumed[d] = l.firstDelivery.Load()
			}
			return resumed[d] != nil && d.acknowledged.Load() > before+burst
		})
	}
	return resumed
}

// expectWills notes the wills of a node's devices, and of one more that will never return.
func (f *deviceLoad) expectWills(node uint64) {
	gone := fmt.Sprint("will/gone/", len(f.wills))
	connectMQTT(f.t, mqttOptions(f.urls[node]).SetWill(gone, "lost", 1, true))
	f.wills = append(f.wills, gone)
	f.progress()
	for _, d := range f.devices {
		if d.home == node {
			f.wills = append(f.wills, d.link.Load().will)
		}
	}
}

func (f *deviceLoad) verify() {
	f.progress()
	all, retained := slices.Clone(f.wills), slices.Clone(f.wills)
	for _, d := range f.devices {
		for n := range d.acknowledged.Load() {
			all = append(all, numberedTopic(d.id, n))
			if n%burst == 0 {
				retained = append(retained, numberedTopic(d.id, n))
			}
		}
	}
	for _, d := range f.devices {
		if d.lostSession.Load() {
			f.t.Fatalf("%s has lost its session", d.id)
		}
		if d.persistent {
			d.received.await(f.t, d.id, all...)
		}
		if topic := d.outOfOrder.Load(); topic != nil {
			f.t.Errorf("%s has received %s before its predecessor", d.id, *topic)
		}
	}
	var got topicSet
	var late paho.Client
	for _, topic := range retained {
		eventually(f.t, topic+" is retained", func() bool {
			if late == nil || !late.IsConnected() { // leaders may still be moving
				late = f.subscribeAll(mqttOptions(f.urls[1]), got.add)
			}
			_, ok := got.Load(topic)
			return ok
		})
	}
	f.t.Logf("%d messages, of which %d are retained and %d are wills", len(all), len(retained), len(f.wills))
}
