package api

import (
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/routing"
)

// The default and the greatest length of a page of MQTT sessions or retained messages.
const (
	defaultMQTTPage = 1000
	maxMQTTPage     = 10_000
)

func mqttRoutes() []endpoint {
	from := textParam("from", "Start at this name, such as the previous page's next.")
	most := numberParam("max", "The most entries to return. The default is 1,000.")
	return []endpoint{
		withResult("GET /v1/mqtt/sessions", "List MQTT sessions by client id", listMQTTSessions, from, most),
		plain("DELETE /v1/mqtt/sessions/{name}", "Disconnect an MQTT client, and delete its session and queues", func(c *call) error {
			return routing.For(c.ops).DeleteMQTTSession(c.Context(), c.name())
		}),
		withResult("GET /v1/mqtt/retained", "List retained MQTT messages by topic", listRetained,
			textParam("filter", "An MQTT topic filter, such as plant/+/heat."), from, most),
		plain("DELETE /v1/mqtt/retained/{name}", "Delete the retained message of an MQTT topic", func(c *call) error {
			return routing.For(c.ops).DeleteRetainedMessage(c.Context(), c.name())
		}),
	}
}

func listMQTTSessions(c *call) (apitypes.MQTTSessions, error) {
	limit, err := c.number("max", defaultMQTTPage, 1, maxMQTTPage)
	if err != nil {
		return apitypes.MQTTSessions{}, err
	}
	return routing.For(c.ops).MQTTSessions(c.Context(), c.URL.Query().Get("from"), int(limit))
}

func listRetained(c *call) (apitypes.RetainedMessages, error) {
	limit, err := c.number("max", defaultMQTTPage, 1, maxMQTTPage)
	if err != nil {
		return apitypes.RetainedMessages{}, err
	}
	return routing.For(c.ops).RetainedMessages(c.Context(), c.URL.Query().Get("filter"), c.URL.Query().Get("from"), int(limit))
}
