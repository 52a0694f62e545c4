package apitypes

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// The states of a Connection.
const (
	ConnectionRunning = "running"
	ConnectionBlocked = "blocked" // the client's publishes wait for disk space or memory
)

// Connection is an open client connection. Fields that RabbitMQ's management API also has are
// named as they are there.
type Connection struct {
	// Name is "client -> server".
	Name string `json:"name" yaml:"name"`
	// Protocol is kafka, amqp, mqtt, stomp, redis or aws.
	Protocol string `json:"protocol" yaml:"protocol"`
	// Node is the id of the node that the client is connected to.
	Node    uint64 `json:"node" yaml:"node"`
	Address string `json:"address" yaml:"address"` // the client's host:port
	User    string `json:"user" yaml:"user"`       // "" without a login
	// Client is the best name that is known for the client, and Software is its library.
	Client    string `json:"client,omitempty" yaml:"client,omitempty"`
	Software  string `json:"software,omitempty" yaml:"software,omitempty"`
	State     string `json:"state" yaml:"state"`
	TLS       bool   `json:"tls" yaml:"tls"`
	Connected int64  `json:"connected_at" yaml:"connected_at"` // ms since the Unix epoch
	// Rack is a Kafka consumer's client.rack. CrossRack is the record bytes that it has fetched on this
	// connection although the node is in another rack.
	Rack      string `json:"rack,omitempty" yaml:"rack,omitempty"`
	CrossRack int64  `json:"cross_rack_bytes,omitempty" yaml:"cross_rack_bytes,omitempty"`

	// The remaining fields are set only for AMQP, MQTT and STOMP.
	Vhost    string `json:"vhost" yaml:"vhost"`
	Channels int    `json:"channels" yaml:"channels"`
	// ProtocolVersion is in RabbitMQ's spelling, such as "AMQP 0-9-1" or "AMQP 1-0".
	ProtocolVersion string `json:"protocol_version,omitempty" yaml:"protocol_version,omitempty"`
	// ClientID identifies the session of an MQTT client.
	ClientID string `json:"client_id,omitempty" yaml:"client_id,omitempty"`
	// GivenName is the client property connection_name.
	GivenName  string      `json:"user_provided_name,omitempty" yaml:"user_provided_name,omitempty"`
	Received   int64       `json:"recv_oct" yaml:"recv_oct"` // bytes from the client
	Sent       int64       `json:"send_oct" yaml:"send_oct"` // bytes to the client
	Deliveries *Deliveries `json:"deliveries,omitempty" yaml:"deliveries,omitempty"`
}

// Deliveries counts the messages that were delivered on a connection.
type Deliveries struct {
	Unacknowledged int   `json:"unacknowledged" yaml:"unacknowledged"`
	Acknowledged   int64 `json:"acknowledged" yaml:"acknowledged"`
}

// QuotaEntity names the Kafka clients that a quota applies to. Its keys are "user", "client-id",
// both of these, or "ip". An empty value is the default for all clients without a quota of their
// own.
type QuotaEntity map[string]string

// String returns the entity as Kafka's tools show it, such as "user=app, client-id=<default>".
func (e QuotaEntity) String() string {
	var parts []string
	for _, kind := range slices.Backward(slices.Sorted(maps.Keys(e))) {
		parts = append(parts, kind+"="+cmp.Or(e[kind], DefaultQuotaName))
	}
	return strings.Join(parts, ", ")
}

// DefaultQuotaName is how the default entity is shown to people.
const DefaultQuotaName = "<default>"

// Quota limits Kafka clients.
type Quota struct {
	Entity QuotaEntity `json:"entity" yaml:"entity"`
	// Limits holds values by Kafka's names, such as producer_byte_rate.
	Limits map[string]float64 `json:"limits" yaml:"limits"`
}

// QuotaChange sets and removes limits of a quota. Other limits keep their values.
type QuotaChange struct {
	Entity QuotaEntity        `json:"entity"`
	Set    map[string]float64 `json:"set,omitempty"`
	Remove []string           `json:"remove,omitempty"`
}
