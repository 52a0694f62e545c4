package apitypes

import "time"

// MQTTSession is the session of an MQTT client id.
type MQTTSession struct {
	ClientID string `json:"client_id"`
	User     string `json:"user"`
	// Node has the client's connection. It is 0 if the client is not connected.
	Node uint64 `json:"node"`
	// Since is when the connection began or, without one, ended.
	Since time.Time `json:"since"`
	// ExpiryMs is how long the session outlasts its connection.
	ExpiryMs int64 `json:"expiry_ms"`
	// WillTopic is set while the session has a will.
	WillTopic string `json:"will_topic,omitempty"`
	// Queues hold the messages of its subscriptions, except the shared ones.
	Queues []string `json:"queues,omitempty"`
}

// MQTTSessions is a page of sessions, ordered by client id.
type MQTTSessions struct {
	Sessions []MQTTSession `json:"sessions"`
	// Next is the parameter from of the next page, if there is one.
	Next string `json:"next,omitempty"`
}

// RetainedMessage is the retained message of an MQTT topic.
type RetainedMessage struct {
	Topic     string     `json:"topic"`
	ClientID  string     `json:"client_id"`
	QoS       int        `json:"qos"`
	Bytes     int        `json:"bytes"`
	Published time.Time  `json:"published"`
	Expires   *time.Time `json:"expires,omitempty"`
	// Preview is the start of the payload, if that is text.
	Preview string `json:"preview,omitempty"`
}

// RetainedMessages is a page of retained messages, ordered by topic.
type RetainedMessages struct {
	Messages []RetainedMessage `json:"messages"`
	// Next is the parameter from of the next page, if there is one.
	Next string `json:"next,omitempty"`
}
