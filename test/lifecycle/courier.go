//go:build linux

package lifecycle

import (
	"errors"
	"fmt"
	"sync"
	"time"

	paho "github.com/eclipse/paho.mqtt.golang"
)

const tourTopic = "courier/tour"

// courier is an MQTT device with a persistent session. It sleeps through every event and checkpoint,
// while its next tour waits in the session, and as a retained message.
type courier struct {
	// tour is the message that waits, or "" if this site has acknowledged none.
	tour string
	// received has a tourDelivery as each key. It outlasts a connection that fails after its PUBACK.
	received sync.Map
}

type tourDelivery struct {
	tour     string
	retained bool
}

// mqttEnvironment turns the listener on.
func (n *node) mqttEnvironment() []string {
	return []string{
		"POLYLOG_MQTT_TLS_LISTEN=" + n.mqttAddress,
		"POLYLOG_MQTT_TLS_CERT=" + n.w.authority.Path("server"), "POLYLOG_MQTT_TLS_KEY=" + n.w.authority.Path("server-key"),
	}
}

// wakeCourier checks that the waiting tour arrives in both ways, and then publishes the next one.
func (w *world) wakeCourier() {
	c := &w.courier
	w.withMQTT("courier", func(client paho.Client) error {
		if err := completed(client.Subscribe(tourTopic, 1, nil)); err != nil || c.tour == "" {
			return err
		}
		for start := time.Now(); ; pause(w.Context()) {
			_, queued := c.received.Load(tourDelivery{c.tour, false})
			_, retained := c.received.Load(tourDelivery{c.tour, true})
			if queued && retained {
				return nil
			}
			if time.Since(start) > requestTime {
				return fmt.Errorf("the courier has its tour from the session: %t, and as a retained message: %t", queued, retained)
			}
		}
	})
	c.tour = w.temporaryName()
	w.withMQTT("", func(client paho.Client) error { return completed(client.Publish(tourTopic, 1, true, c.tour)) })
}

// withMQTT repeats use with new connections until it succeeds. A session with an id is persistent.
func (w *world) withMQTT(id string, use func(paho.Client) error) {
	w.Helper()
	receive := func(_ paho.Client, m paho.Message) {
		w.courier.received.Store(tourDelivery{string(m.Payload()), m.Retained()}, true)
	}
	w.await(func() error {
		client := paho.NewClient(paho.NewClientOptions().AddBroker("tls://" + w.anyNode().mqttAddress).SetTLSConfig(w.authority.Client()).
			SetUsername(dispatchTeam).SetPassword(password).SetClientID(id).SetCleanSession(id == "").
			SetProtocolVersion(4).SetAutoReconnect(false).SetDefaultPublishHandler(receive))
		defer client.Disconnect(uint(requestTime.Milliseconds()))
		if err := completed(client.Connect()); err != nil {
			return fmt.Errorf("connecting over MQTT: %w", err)
		}
		return use(client)
	})
}

func completed(token paho.Token) error {
	if !token.WaitTimeout(requestTime) {
		return errors.New("an MQTT request has timed out")
	}
	return token.Error()
}
