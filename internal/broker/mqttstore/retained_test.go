package mqttstore_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/mqttstore"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// retain starts a write that must succeed.
func (n *node) retain(topic, payload string) {
	n.MQTT.Retain(nil, "/", &mqttstore.Retained{Topic: topic, Payload: []byte(payload)}, n.must)
}

// find returns the payloads that a filter matches, and the number of pages.
func (n *node) find(tenant, filter string) (payloads []string, pages int) {
	n.Settle()
	for after := ""; pages == 0 || after != ""; pages++ {
		n.must(n.Await(func(done func(error)) {
			n.MQTT.FindRetained(tenant, filter, after, func(page []mqttstore.Retained, next string, err error) {
				for _, m := range page {
					payloads = append(payloads, string(m.Payload))
				}
				after = next
				done(err)
			})
		}))
	}
	return payloads, pages
}

func TestLastRetainedMessageWins(t *testing.T) {
	n := start(t)
	for _, at := range []*node{n, n.wrap(n.AddGateway())} {
		for i := range 50 {
			at.retain("kept", fmt.Sprint(at.NodeID(), i))
		}
		at.retain("deleted", "x")
		at.retain("deleted", "")
		at.MQTT.Retain(nil, "", &mqttstore.Retained{Topic: "expired", Payload: []byte("y"), Expires: n.Clock.Now().UnixMilli() + 900}, n.must)
		at.Advance(time.Second)
		if got, _ := at.find("", "#"); !slices.Equal(got, []string{fmt.Sprint(at.NodeID(), 49)}) {
			t.Errorf("node %d finds %q", at.NodeID(), got)
		}
	}
	large := &mqttstore.Retained{Topic: "t", Payload: make([]byte, n.MQTT.MaxRetained()+1)}
	n.expectError(mqttstore.ErrRetainedTooLarge, n.Await(func(done func(error)) { n.MQTT.Retain(nil, "", large, done) }))
}

// A page examines about a thousand items, so one page shows that the others were skipped.
func TestSearchSkipsOtherTopics(t *testing.T) {
	n := start(t)
	for i := range 1500 {
		n.retain(fmt.Sprintf("east/%d/state", i), "x")
		n.retain(fmt.Sprintf("west/%d/state", i), "x")
	}
	n.Settle()
	n = n.wrap(n.Restart())
	for filter, want := range map[string]int{"west/7/#": 1, "+/7/state": 2, "east/1/state": 1, "+": 0, "north/#": 0} {
		if got, pages := n.find("", filter); len(got) != want || pages != 1 {
			t.Errorf("%s: %d messages in %d pages, want %d in one", filter, len(got), pages, want)
		}
	}
	if got, pages := n.find("", "#"); len(got) != 3000 || pages < 5 {
		t.Errorf("#: %d messages in %d pages", len(got), pages)
	}
}

func TestDeletedVhostKeepsNothing(t *testing.T) {
	n := start(t)
	n.Metadata.CreateTenant(nil, "v", metadata.TenantInfo{}, func(_ bool, err error) { n.must(err) })
	n.Settle()
	m := &mqttstore.Retained{Topic: "t", Payload: []byte("x")}
	n.MQTT.Retain(nil, "v", m, n.must)
	c := n.connect(mqttstore.Claim{Tenant: "v", Expiry: time.Hour, Will: &mqttstore.Will{}})
	if other, _ := n.find("/", "#"); len(other) > 0 || n.MQTT.Stats() != (mqttstore.Stats{Sessions: 1, Retained: 1}) {
		t.Fatalf("%+v; another vhost finds %q", n.MQTT.Stats(), other)
	}
	n.must(n.Await(func(done func(error)) { n.DeleteTenant(nil, "v", done) }))
	c.end(time.Hour, true)
	n.expectError(route.ErrUnknownTenant, n.Await(func(done func(error)) { n.MQTT.Retain(nil, "v", m, done) }))
	if s := n.MQTT.Stats(); s != (mqttstore.Stats{}) {
		t.Errorf("left: %+v", s)
	}
}
