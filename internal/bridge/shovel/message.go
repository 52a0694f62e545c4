package shovel

import (
	"bytes"
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/link"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

// The headers that a shovel can add.
const (
	routingHeader   = "x-shovelled"
	timestampHeader = "x-shovelled-timestamp"
)

// publisher turns deliveries into publishes.
type publisher struct {
	to       *Destination
	frameMax uint32
	// hop is this shovel's entry for the x-shovelled header.
	hop    field.Table
	method wire.BasicPublish
	// keepsUserID decides whether a message keeps the user-id from its source; nil keeps all.
	keepsUserID func(id []byte) bool
}

func newPublisher(to *Destination, frameMax uint32, hop field.Table) *publisher {
	p := &publisher{to: to, frameMax: frameMax, hop: hop}
	if to.Queue != nil {
		// Without the mandatory flag, messages to a deleted queue would be dropped silently.
		p.method.Mandatory, p.method.RoutingKey = true, []byte(*to.Queue)
	}
	if to.Exchange != nil {
		p.method.Exchange = []byte(*to.Exchange)
	}
	if to.Key != nil && to.Queue == nil {
		p.method.RoutingKey = []byte(*to.Key)
	}
	return p
}

// append appends the publish of a message.
func (p *publisher) append(b []byte, d *wire.BasicDeliver, m client.Content) ([]byte, error) {
	if p.to.Queue == nil {
		if p.to.Exchange == nil {
			p.method.Exchange = d.Exchange
		}
		if p.to.Key == nil {
			p.method.RoutingKey = d.RoutingKey
		}
	}
	b = p.method.Append(b, client.Channel)
	// At the default exchange a CC header names further queues, which the shovel's author was not authorized for.
	oneQueue := len(p.method.Exchange) == 0 && (p.to.Queue != nil || p.to.Key != nil) && bytes.Contains(m.Properties, []byte("\x02CC"))
	if p.to.Properties.Flags == 0 && !p.to.ForwardHeaders && !p.to.Timestamp && p.keepsUserID == nil && !oneQueue {
		b = wire.AppendRawContentHeader(b, client.Channel, uint64(len(m.Body)), m.Properties)
		return wire.AppendBody(b, client.Channel, m.Body, p.frameMax), nil
	}
	var properties field.Properties
	if err := properties.Parse(m.Properties); err != nil {
		return nil, fmt.Errorf("reading the properties of a message: %w", err)
	}
	if properties.Flags&field.HasUserID != 0 && p.keepsUserID != nil && !p.keepsUserID(properties.UserID) {
		properties.Flags &^= field.HasUserID
	}
	if copies, ok := properties.Headers.Get("CC"); ok && oneQueue {
		properties.Headers = properties.Headers.Without(nil, "CC").AppendValue("x-original-cc", copies)
	}
	properties.Overlay(&p.to.Properties)
	p.note(&properties)
	b = wire.AppendContentHeader(b, client.Channel, uint64(len(m.Body)), &properties)
	return wire.AppendBody(b, client.Channel, m.Body, p.frameMax), nil
}

// note adds the configured headers.
func (p *publisher) note(to *field.Properties) {
	if p.to.ForwardHeaders {
		to.Headers = link.Through(to.Headers, routingHeader, p.hop)
		to.Flags |= field.HasHeaders
	}
	if p.to.Timestamp {
		to.Headers = to.Headers.Without(nil, timestampHeader).AppendInt(timestampHeader, time.Now().Unix())
		to.Flags |= field.HasHeaders
	}
}
