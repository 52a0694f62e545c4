package opstest

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/mqttstore"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/record/removal"
)

// connectDevice stores a session as an MQTT connection does.
func (n *node) connectDevice(id string) {
	var session atomic.Pointer[mqttstore.Session]
	claim := &mqttstore.Claim{ClientID: id, Expiry: time.Hour, Evict: func(error) { session.Load().End(time.Hour, true, func() {}) }}
	if err := broker.Await(func(done func(error)) {
		n.Broker().MQTT.Connect(nil, claim, func(s *mqttstore.Session, err error) { session.Store(s); done(err) })
	}); err != nil {
		n.t.Fatal(err)
	}
}

func TestMQTTOperations(t *testing.T) {
	t.Parallel()
	everywhere(t, map[string]func(*node){"sessions": manageSessions, "retained messages": manageRetained})
}

func manageSessions(n *node) {
	for _, id := range texts("pump/1", "pump/2", "valve") {
		n.connectDevice(id)
	}
	queue := mqttstore.QueueName("valve", 1)
	n.cli("queue", "create", queue)
	n.contains(n.cli("mqtt", "sessions", "list"), "pump/1", "valve", "connected")
	n.contains(n.page("/mqtt-sessions"), "pump/2", queue)
	p := decoded[apitypes.MQTTSessions](n, n.api("GET", "/v1/mqtt/sessions?max=1&from=pump/2", ""))
	if len(p.Sessions) != 1 || p.Next != "valve" {
		n.t.Errorf("the second page is %+v", p)
	}
	n.cli("mqtt", "sessions", "delete", "pump/1")
	n.submit("/delete-mqtt-session", "name", "valve")
	if p := decoded[apitypes.MQTTSessions](n, n.api("GET", "/v1/mqtt/sessions", "")); len(p.Sessions) != 1 ||
		n.Broker().Queue("/", queue) != nil {
		n.t.Errorf("the queue or a deleted session is left: %+v", p)
	}
	if status, _ := n.tryAPI("DELETE", "/v1/mqtt/sessions/valve", ""); status != http.StatusNotFound {
		n.t.Errorf("deleting a missing session: %d", status)
	}
}

func manageRetained(n *node) {
	topics := texts("/hall//door", "$app/state")
	for i := range 1001 { // more than a page
		topics = append(topics, fmt.Sprint("plant/", i))
	}
	if err := broker.Await(func(done func(error)) {
		stored := shard.Gather(len(topics), done)
		for _, topic := range topics {
			n.Broker().MQTT.Retain(nil, "/", &mqttstore.Retained{Topic: topic, Payload: []byte("<warm>")}, stored)
		}
	}); err != nil {
		n.t.Fatal(err)
	}
	n.contains(n.page("/mqtt-retained"), "$app/state", "<warm>", "Next")
	if status, _ := n.tryAPI("DELETE", "/v1/mqtt/retained/plant%2F%23", ""); status != http.StatusNotFound {
		n.t.Errorf("deleting by a filter: %d", status)
	}
	if got := strings.Count(n.cli("mqtt", "retained", "list", "plant/+"), "<warm>"); got != 1001 {
		n.t.Errorf("the filter matches %d messages", got)
	}
	n.cli("mqtt", "retained", "delete", topics[0])
	n.submit("/delete-retained", "name", topics[1])
	if got := strings.Count(n.cli("mqtt", "retained", "list"), "<warm>"); got != 1001 {
		n.t.Errorf("%d messages are left", got)
	}
}

// healthySleepingDevice has a backlog for QoS 1, and drops messages for QoS 0.
func healthySleepingDevice(n *node) {
	lossy, reliable := mqttstore.QueueName("sleeper", 0), mqttstore.QueueName("sleeper", 1)
	n.cli("queue", "create", lossy, "--argument", "x-max-length=10")
	n.cli("queue", "create", reliable)
	n.cli("queue", "create", "stomp-subscription-a")
	for _, name := range texts(lossy, reliable, "stomp-subscription-a") {
		n.publishJobs(name, 12)
		n.awaitStats(name, func(s queues.QueueStats) bool { return s.Ready >= 10 })
		n.staysQuiet(name)
	}
	n.cli("queue", "create", mqttstore.SharedQueuePrefix+"workers")
	if ops.QueueUse(n.Broker().Queue("/", mqttstore.SharedQueuePrefix+"workers"), new(removal.Account)).Paused {
		n.t.Error("dead workers would be no finding")
	}
	if !ops.AsksForDropHead(n.t.Context(), n.Broker(), n.Broker().Queue("/", lossy)) {
		n.t.Error("the drops would be a finding once the device returns")
	}
}
