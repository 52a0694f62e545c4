package cluster

import (
	"bytes"
	"fmt"
	"net"
	"net/url"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	paho "github.com/eclipse/paho.mqtt.golang"
	"github.com/eclipse/paho.mqtt.golang/packets"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/test/harness"
)

// TestMQTTStoresQoS2Once kills the nodes in turn. Paho itself reconnects to the next node, and resends what is open.
func TestMQTTStoresQoS2Once(t *testing.T) {
	t.Parallel()
	servers := three(t, harness.WithMQTT)
	for _, command := range [][]string{{"stream", "create", "meters"}, {"binding", "create", "amq.topic", "meters", "--key", "meter.*"}} {
		if _, errs, code := servers[1].CLI("", command...); code != 0 {
			t.Fatal(errs)
		}
	}
	var meters []*meter
	for home := range uint64(3) {
		meters = append(meters, startMeter(t, servers, home))
	}
	progress := func() {
		for _, m := range meters {
			before := m.sent.Load()
			eventually(t, m.id+" publishes", func() bool { return m.sent.Load() > before+2*meterWindow })
		}
	}
	for round := range uint64(*mqttKills) {
		id := round%3 + 1
		safe(t, servers[id%3+1], id)
		progress()
		servers[id].Kill()
		progress()
		servers[id].Restart()
	}
	for _, m := range meters {
		close(m.stop)
		<-m.stopped
		eventually(t, m.id+" has completed its messages", func() bool { return len(m.store.All()) == 0 })
	}
	checkMeters(t, servers[1], meters)
}

// meterWindow is how many messages a meter has open.
const meterWindow = 20

// meter publishes numbered messages with QoS 2 in a persistent session.
type meter struct {
	id            string
	client        paho.Client
	store         paho.Store
	sent          atomic.Int64
	stop, stopped chan struct{}
}

func startMeter(t *testing.T, servers map[uint64]*harness.Server, home uint64) *meter {
	m := &meter{id: fmt.Sprint("meter/", home), store: paho.NewOrderedMemoryStore(), stop: make(chan struct{}), stopped: make(chan struct{})}
	o := paho.NewClientOptions().SetProtocolVersion(4).SetClientID(m.id).SetCleanSession(false).SetStore(m.store).
		SetMaxReconnectInterval(time.Second)
	o.SetCustomOpenConnectionFn(func(address *url.URL, _ paho.ClientOptions) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(t.Context(), "tcp", address.Host)
		return releaseKeeper{c, m.store}, err
	})
	for i := range uint64(3) {
		o.AddBroker("tcp://" + servers[(home+i)%3+1].Address("mqtt"))
	}
	m.client = connectMQTT(t, o)
	go func() {
		defer close(m.stopped)
		for tick := time.Tick(2 * time.Millisecond); t.Context().Err() == nil; {
			select {
			case <-m.stop:
				return
			case <-tick:
			}
			// The store tells what is open: a token does not survive a reconnection.
			if m.client.IsConnectionOpen() && len(m.store.All()) < meterWindow {
				m.client.Publish(m.id, 2, false, fmt.Sprint(m.id, " ", m.sent.Add(1)))
			}
		}
	}()
	return m
}

// releaseKeeper stores each PUBREL that Paho 1.5 sends, which Paho forgets to do. It would otherwise resend the PUBLISH
// of an identifier that it has released, and the standard makes that a new message (§4.3.3).
type releaseKeeper struct {
	net.Conn
	store paho.Store
}

func (c releaseKeeper) Write(packet []byte) (int, error) {
	if p, _ := packets.ReadPacket(bytes.NewReader(packet)); packet[0]>>4 == packets.Pubrel && p != nil {
		c.store.Put(fmt.Sprint("o.", p.Details().MessageID), p)
	}
	return c.Conn.Write(packet)
}

// checkMeters reads the stream up to a last message of each meter, and counts the others.
func checkMeters(t *testing.T, s *harness.Server, meters []*meter) {
	for _, m := range meters {
		m.client.Publish(m.id, 2, false, "end")
	}
	reader, err := kgo.NewClient(kgo.SeedBrokers(s.Address("kafka")), kgo.ConsumeTopics("meters"))
	check(t, err)
	defer reader.Close()
	counts := map[string]int{}
	for counts["end"] < len(meters) {
		reader.PollFetches(t.Context()).EachRecord(func(r *kgo.Record) { counts[string(r.Value)]++ })
	}
	for _, m := range meters {
		for n := range m.sent.Load() {
			if value := m.id + " " + strconv.FormatInt(n+1, 10); counts[value] != 1 {
				t.Errorf("the stream has %q %d times", value, counts[value])
			}
		}
	}
	t.Logf("%d messages", len(counts)-1)
}
