package console

import (
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/routing"
)

// mqttRows is the length of a page of sessions or retained messages.
const mqttRows = 100

type mqttSessionsPage struct {
	apitypes.MQTTSessions
	From string
}

type retainedPage struct {
	apitypes.RetainedMessages
	Filter string
}

func mqttSessionsView(q *request) (*view, error) {
	from := q.FormValue("from")
	page, err := routing.For(q.ops).MQTTSessions(q.Context(), from, mqttRows)
	if err != nil {
		return nil, err
	}
	return &view{page: "mqtt-sessions", Title: "MQTT sessions", Data: &mqttSessionsPage{page, from}}, nil
}

func retainedView(q *request) (*view, error) {
	filter := q.FormValue("filter")
	page, err := routing.For(q.ops).RetainedMessages(q.Context(), filter, q.FormValue("from"), mqttRows)
	if err != nil {
		return nil, err
	}
	return &view{page: "mqtt-retained", Title: "Retained messages", Data: &retainedPage{page, filter}}, nil
}

func deleteMQTTSession(q *request) (*view, error) {
	if err := routing.For(q.ops).DeleteMQTTSession(q.Context(), q.FormValue("name")); err != nil {
		return nil, err
	}
	return q.done("mqtt-sessions", nil, "The session %s was deleted.", q.FormValue("name"))
}

func deleteRetained(q *request) (*view, error) {
	if err := routing.For(q.ops).DeleteRetainedMessage(q.Context(), q.FormValue("name")); err != nil {
		return nil, err
	}
	return q.done("mqtt-retained", nil, "The retained message of %s was deleted.", q.FormValue("name"))
}
