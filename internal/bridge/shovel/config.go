package shovel

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/link"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

// Config is a shovel's configuration.
type Config struct {
	Source      Source
	Destination Destination
	Ack         link.AckMode
	// Delay is the reconnect delay; 0 disables reconnecting.
	Delay time.Duration
	// Paused keeps the shovel from running.
	Paused bool
}

// Paused is the name of the field for Config.Paused, which RabbitMQ does not have. A mirror sets it.
const Paused = "polylog-paused"

// Source is where messages come from: a queue, or an exchange to which the shovel binds a
// private queue.
type Source struct {
	URIs          []*client.URI // the shovel connects to any reachable URI
	Queue         string
	Exchange, Key string
	Arguments     field.Table // queue arguments, used if the queue is created
	Consumer      field.Table // arguments of the consumer
	Predeclared   bool        // never create the queue
	Prefetch      uint16      // 0: no limit
	// Count is how many messages are moved before the shovel deletes itself: Never,
	// QueueLength or a number.
	Count int64
}

// Special values of Source.Count.
const (
	Never       = -1
	QueueLength = -2 // the queue's length when the shovel starts
)

// Destination is where messages go. If Exchange or Key is nil, each message keeps its original
// exchange or routing key.
type Destination struct {
	URIs                 []*client.URI
	Queue, Exchange, Key *string
	Arguments            field.Table
	Predeclared          bool
	// Properties override the properties of each message.
	Properties field.Properties
	// ForwardHeaders adds the header x-shovelled, and Timestamp adds the header
	// x-shovelled-timestamp.
	ForwardHeaders, Timestamp bool
}

// Parse parses the value of a shovel's parameter. Errors use RabbitMQ's wording, one per line,
// and contain no secrets.
func Parse(name string, value []byte) (*Config, error) {
	fields, err := link.ReadFields(value)
	if err != nil {
		return nil, err
	}
	c := &Config{
		Source: Source{Prefetch: link.DefaultPrefetch, Count: Never}, Ack: link.OnConfirm, Delay: link.DefaultDelay,
	}
	for _, protocol := range []string{"src-protocol", "dest-protocol"} {
		if v, there := fields[protocol]; there && v != "amqp091" {
			return nil, fmt.Errorf("%s should be amqp091, actually was %s: AMQP 1.0 is not supported in shovels", protocol, link.Show(v))
		}
		delete(fields, protocol)
	}
	errs := contradictions(name, fields)
	return c, errors.Join(append(errs, settings.Apply(c, fields, name)...)...)
}

// contradictions returns errors for missing and mutually exclusive fields.
func contradictions(shovel string, fields link.Fields) (errs []error) {
	has := fields.Has
	wrong := func(is bool, text string) {
		if is {
			errs = append(errs, errors.New(text))
		}
	}
	wrong(!has("src-exchange") && !has("src-queue"), "Must specify 'src-exchange' or 'src-queue'")
	wrong(has("src-exchange") && has("src-queue"), "Cannot specify 'src-exchange' and 'src-queue'")
	wrong(has("dest-exchange") && has("dest-queue"), "Cannot specify 'dest-exchange' and 'dest-queue'")
	count := fields["src-delete-after"]
	if count == nil {
		count = fields["delete-after"]
	}
	_, number := count.(json.Number)
	wrong(number && fields["ack-mode"] == string(link.NoAck), "Cannot specify 'no-ack' and numerical 'delete-after'")
	return append(errs, fields.Missing("src-uri", shovel), fields.Missing("dest-uri", shovel))
}

// settings lists all fields. If a setting has two names, the newer one wins because it
// is longer and thus applied last.
var settings = link.Settings[Config]{
	"ack-mode":                  func(c *Config, v any) error { return link.OneOf(&c.Ack, v, link.OnConfirm, link.OnPublish, link.NoAck) },
	Paused:                      func(c *Config, v any) error { return link.Boolean(&c.Paused, v) },
	"reconnect-delay":           func(c *Config, v any) error { return link.Seconds(&c.Delay, v) },
	"src-uri":                   func(c *Config, v any) error { return link.URIs(&c.Source.URIs, v, "/") },
	"src-queue":                 func(c *Config, v any) error { return link.Text(&c.Source.Queue, v) },
	"src-exchange":              func(c *Config, v any) error { return link.Text(&c.Source.Exchange, v) },
	"src-exchange-key":          func(c *Config, v any) error { return link.Text(&c.Source.Key, v) },
	"src-queue-args":            func(c *Config, v any) error { return table(&c.Source.Arguments, v) },
	"src-consumer-args":         func(c *Config, v any) error { return table(&c.Source.Consumer, v) },
	"src-predeclared":           func(c *Config, v any) error { return link.Boolean(&c.Source.Predeclared, v) },
	"prefetch-count":            prefetch,
	"src-prefetch-count":        prefetch,
	"delete-after":              deleteAfter,
	"src-delete-after":          deleteAfter,
	"dest-uri":                  func(c *Config, v any) error { return link.URIs(&c.Destination.URIs, v, "/") },
	"dest-queue":                func(c *Config, v any) error { return given(&c.Destination.Queue, v) },
	"dest-exchange":             func(c *Config, v any) error { return given(&c.Destination.Exchange, v) },
	"dest-exchange-key":         func(c *Config, v any) error { return given(&c.Destination.Key, v) },
	"dest-queue-args":           func(c *Config, v any) error { return table(&c.Destination.Arguments, v) },
	"dest-predeclared":          func(c *Config, v any) error { return link.Boolean(&c.Destination.Predeclared, v) },
	"add-forward-headers":       forwardHeaders,
	"dest-add-forward-headers":  forwardHeaders,
	"add-timestamp-header":      timestamp,
	"dest-add-timestamp-header": timestamp,
	"publish-properties":        publishProperties,
	"dest-publish-properties":   publishProperties,
}

func forwardHeaders(c *Config, v any) error { return link.Boolean(&c.Destination.ForwardHeaders, v) }
func timestamp(c *Config, v any) error      { return link.Boolean(&c.Destination.Timestamp, v) }

func prefetch(c *Config, v any) error { return link.Count(&c.Source.Prefetch, v) }

func deleteAfter(c *Config, v any) error {
	n, isNumber := v.(json.Number)
	count, err := n.Int64()
	switch {
	case v == "never":
		count = Never
	case v == "queue-length":
		count = QueueLength
	case !isNumber || err != nil || count < 0:
		return link.Actually(`a number greater than or equal to 0, "never" or "queue-length"`, v)
	}
	c.Source.Count = count
	return nil
}

func given(to **string, v any) error {
	*to = new(string)
	return link.Text(*to, v)
}

func table(to *field.Table, v any) error {
	if list, ok := v.([]any); ok && len(list) == 0 { // some tools write an empty object as []
		return nil
	}
	o, ok := v.(map[string]any)
	if !ok {
		return link.Actually("an object", v)
	}
	t, err := field.FromJSON(o)
	if err != nil {
		return fmt.Errorf("cannot be sent: %w", err)
	}
	*to = t
	return nil
}

func publishProperties(c *Config, v any) error {
	o, ok := v.(map[string]any)
	if list, isList := v.([]any); !ok && (!isList || len(list) > 0) {
		return link.Actually("an object", v)
	}
	p := &c.Destination.Properties
	*p = field.Properties{}
	texts := map[string]struct {
		flag uint16
		to   *[]byte
	}{
		"content_type": {field.HasContentType, &p.ContentType}, "content_encoding": {field.HasContentEncoding, &p.ContentEncoding},
		"correlation_id": {field.HasCorrelationID, &p.CorrelationID}, "reply_to": {field.HasReplyTo, &p.ReplyTo},
		"expiration": {field.HasExpiration, &p.Expiration}, "message_id": {field.HasMessageID, &p.MessageID},
		"type": {field.HasType, &p.Type}, "user_id": {field.HasUserID, &p.UserID}, "app_id": {field.HasAppID, &p.AppID},
		"cluster_id": {field.HasClusterID, &p.ClusterID},
	}
	for _, name := range slices.Sorted(maps.Keys(o)) {
		var err error
		var s string
		var n float64
		switch text, isText := texts[name]; {
		case isText:
			err = link.Text(&s, o[name])
			*text.to, p.Flags = []byte(s), p.Flags|text.flag
		case name == "delivery_mode":
			n, err = link.Number(o[name])
			p.DeliveryMode, p.Flags = uint8(n), p.Flags|field.HasDeliveryMode
		case name == "priority":
			n, err = link.Number(o[name])
			p.Priority, p.Flags = uint8(n), p.Flags|field.HasPriority
		case name == "timestamp":
			n, err = link.Number(o[name])
			p.Timestamp, p.Flags = uint64(n), p.Flags|field.HasTimestamp
		default:
			return fmt.Errorf("has unrecognised terms: %s", name)
		}
		if err != nil {
			return fmt.Errorf("has %s, which %w", name, err)
		}
	}
	return nil
}

// Vhosts returns the local vhosts that the shovel connects to. The user who configures the
// shovel must have access to these vhosts.
func (c *Config) Vhosts() []string { return link.Vhosts(c.Source.URIs, c.Destination.URIs) }
