package federation

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/link"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
)

// The runtime parameter components that configure federation.
const (
	// Upstream is the component for upstream servers.
	Upstream = "federation-upstream"
	// UpstreamSet is the component for lists of upstreams, with per-member overrides.
	UpstreamSet = "federation-upstream-set"
)

// AllUpstreams is the name of the built-in set of a vhost's upstreams.
const AllUpstreams = "all"

// upstream is the configuration of an upstream server.
type upstream struct {
	vhost string        // the local vhost
	uris  []*client.URI // the link connects to any reachable URI
	// The fields exchange and queue hold the names at the upstream; "" means the same name as
	// locally.
	exchange, queue string
	tag             string // consumer tag, for a federated queue
	prefetch        uint16
	delay           time.Duration // reconnect delay
	ack             link.AckMode
	hops            int64 // max-hops
	trust           bool  // keep messages' user-id instead of removing it
	cleanup         string

	// Arguments of an exchange's upstream queue; zero values are omitted.
	expires, ttl int64 // ms
	queueType    string
}

// never is the cleanup mode that keeps the upstream queue when its link is removed.
const never = "never"

// settings lists the fields of all RabbitMQ versions.
var settings = link.Settings[upstream]{
	"uri":             func(u *upstream, v any) error { return link.URIs(&u.uris, v, u.vhost) },
	"exchange":        func(u *upstream, v any) error { return link.Text(&u.exchange, v) },
	"queue":           func(u *upstream, v any) error { return link.Text(&u.queue, v) },
	"consumer-tag":    func(u *upstream, v any) error { return link.Text(&u.tag, v) },
	"prefetch-count":  func(u *upstream, v any) error { return link.Count(&u.prefetch, v) },
	"reconnect-delay": func(u *upstream, v any) error { return link.Seconds(&u.delay, v) },
	"max-hops":        func(u *upstream, v any) error { return integer(&u.hops, v) },
	"expires":         func(u *upstream, v any) error { return integer(&u.expires, v) },
	"message-ttl":     func(u *upstream, v any) error { return integer(&u.ttl, v) },
	"trust-user-id":   func(u *upstream, v any) error { return link.Boolean(&u.trust, v) },
	"ack-mode": func(u *upstream, v any) error {
		return link.OneOf(&u.ack, v, link.NoAck, link.OnPublish, link.OnConfirm)
	},
	"resource-cleanup-mode": func(u *upstream, v any) error { return link.OneOf(&u.cleanup, v, "default", never) },
	"queue-type":            func(u *upstream, v any) error { return link.OneOf(&u.queueType, v, "classic", "quorum") },

	// These are accepted and ignored: there is one channel, binding never waits, and queues are
	// not mirrored.
	"bind-nowait":      func(_ *upstream, v any) error { return link.Boolean(new(bool), v) },
	"channel-use-mode": func(_ *upstream, v any) error { return link.OneOf(new(string), v, "multiple", "single") },
	"ha-policy":        func(_ *upstream, v any) error { return link.Text(new(string), v) },
}

func integer(to *int64, v any) error {
	n, err := link.Number(v)
	*to = int64(n)
	return err
}

// parse builds the configuration of the named upstream in a vhost from its fields.
func parse(vhost, name string, fields link.Fields) (*upstream, error) {
	u := &upstream{
		vhost: vhost, tag: "federation-link-" + name, prefetch: link.DefaultPrefetch, delay: link.DefaultDelay, ack: link.OnConfirm, hops: 1,
	}
	errs := settings.Apply(u, fields, name)
	u.delay = max(u.delay, minDelay) // 0 would disable reconnecting
	return u, errors.Join(append(errs, fields.Missing("uri", name))...)
}

// Check validates a parameter's value and returns the local vhosts that it connects to;
// the user who sets it must have access to them. Errors use RabbitMQ's wording, one per
// line, and contain no secrets.
func Check(component, vhost, name string, value []byte) (vhosts []string, err error) {
	if component == UpstreamSet {
		_, err := Members(name, value)
		return nil, err
	}
	fields, err := link.ReadFields(value)
	if err != nil {
		return nil, err
	}
	u, err := parse(vhost, name, fields)
	return link.Vhosts(u.uris), err
}

// Members parses the value of an upstream set. Errors are as for Check.
func Members(name string, value []byte) (list []link.Fields, err error) {
	d := json.NewDecoder(bytes.NewReader(value))
	d.UseNumber()
	if d.Decode(&list) != nil {
		return nil, errors.New("the parameter's value must be a list of objects")
	}
	var errs []error
	for _, fields := range list {
		if _, ok := fields["upstream"].(string); !ok && fields.Has("upstream") {
			errs = append(errs, fmt.Errorf("upstream %w", link.Actually("a text", fields["upstream"])))
		}
		if fields.Has("uri") {
			errs = append(errs, fmt.Errorf("Unrecognised terms uri in %s", name)) //nolint:staticcheck // RabbitMQ's words
		}
		errs = append(errs, fields.Missing("upstream", name))
		errs = append(errs, settings.Apply(&upstream{}, merge(nil, fields), name)...)
	}
	return list, errors.Join(errs...)
}

// merge returns an upstream's fields with a set member's overrides.
func merge(upstream, member link.Fields) link.Fields {
	all := link.Fields{}
	maps.Copy(all, upstream)
	maps.Copy(all, member)
	delete(all, "upstream")
	return all
}
