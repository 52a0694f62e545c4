package rabbit

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/sns"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/message"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/stats"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// A publish routes a message to queues by its exchange, routing key and headers. Messages
// of a burst with the same queues, priority, TTL and delay form one batch (batch.go).
//
// Persistent or not, a message is on disk before it is confirmed.

// publishState holds the publishing state that a connection's channels share. Its buffers are
// reused for every message.
type publishState struct {
	router        *queues.Router
	keys          [][]byte       // routing keys of the current message
	tracer        *queues.Router // routes the trace copies (trace.go); nil until first used
	allowedQueues allowedQueues
	scratch       *publishScratch // nil until the next message
}

// publishScratch is the working memory for the message that is being read.
type publishScratch struct {
	props   field.Properties
	convert message.Converter
}

func (s *publishState) current() *publishScratch {
	if s.scratch == nil {
		s.scratch = new(publishScratch)
	}
	return s.scratch
}

// publishMessage handles the channel's fully assembled message.
func (ch *Channel) publishMessage(body []byte) error {
	c, p := &ch.content, &ch.current().props
	ch.counts.Receive(len(body))
	if ch.confirms.active() {
		ch.counts.Count(stats.ReceivedConfirm)
	}
	if err := p.Parse(c.Properties); err != nil {
		return fmt.Errorf("properties: %w", err)
	}
	p.Headers.Normalize() // modifies c.Properties in place
	ch.router = ch.routerOf()
	version := ch.server.opts.Broker.Metadata.AccessVersion()
	if err := ch.allowsPublish(); err != nil {
		return err
	}
	info, err := ch.checkProperties(p, body)
	if err != nil {
		return err
	}
	if ch.isReply() {
		c.routed(0)
		ch.tracePublish(nil, body)
		ch.sendDirectReply(body)
		return nil
	}
	if ch.server.opts.Broker.Metadata.Interrupted() { // the node's routes may be stale
		if err := ch.admitPublish(); err != nil || ch.closing {
			return err
		}
	}
	var routes queues.Routes
	if err := ch.confirmed(func() (err error) { routes, err = ch.route(p); return err }); err != nil {
		return err
	}
	if ch.server.opts.Broker.Metadata.AccessVersion() != version { // the exchange may have become a denied SNS topic
		if err := ch.allowsPublish(); err != nil {
			return err
		}
	}
	envelopes, candidates := []sns.Envelope(nil), len(routes.Queues)
	if routes.Selection != nil {
		if routes.Queues, envelopes, err = ch.selectQueues(routes.Selection, body); err != nil {
			return err
		}
	}
	c.routed(len(routes.Queues))
	ch.tracePublish(routes.Queues, body)
	if len(routes.Queues) == 0 {
		ch.noRoute(candidates > 0, body)
		return nil
	}
	if routes.Delayed {
		info.Delay = delayOf(p)
		if info.Delay > 0 {
			p.Headers = negateDelay(p.Headers, info.Delay)
			ch.rewrite(p)
		}
	}
	ch.counts[stats.Routed].Add(int64(len(routes.Queues)))
	if envelopes != nil {
		return ch.publishWrapped(routes.Queues, envelopes, info, body)
	}
	if ch.tx != nil {
		return ch.tx.publish(ch, routes.Queues, info, body)
	}
	ch.enqueue(routes.Queues, info, body)
	return nil
}

// property returns a property of the message that is being published, for
// exchanges that hash one.
func (s *Client) property(name string) []byte {
	switch p := &s.current().props; {
	case name == "message_id" && p.Flags&field.HasMessageID != 0:
		return p.MessageID
	case name == "correlation_id" && p.Flags&field.HasCorrelationID != 0:
		return p.CorrelationID
	case name == "timestamp" && p.Flags&field.HasTimestamp != 0:
		return strconv.AppendUint(nil, p.Timestamp, 10)
	}
	return nil
}

func (s *Client) routerOf() *queues.Router {
	if s.router == nil {
		s.router = s.server.opts.Broker.Queues.NewRouter(s.tenant)
		s.router.Properties(s.property)
	}
	return s.router
}

// ImpersonatorTag is the user tag that allows publishing with another user's user-id.
const ImpersonatorTag = "impersonator"

// impersonates reports whether the client may publish with another user's user-id.
func (s *Client) impersonates() bool {
	u := s.server.opts.Broker.Metadata.User(s.principal.Name)
	return s.isInternal() || u != nil && u.HasTag(ImpersonatorTag)
}

// checkProperties validates the properties that the broker interprets, and rewrites
// those that consumers must not see.
func (ch *Channel) checkProperties(p *field.Properties, body []byte) (queues.BatchInfo, error) {
	f := queues.BatchInfo{Bytes: int64(len(body))}
	if p.Flags&field.HasUserID != 0 && string(p.UserID) != ch.principal.Name && !ch.impersonates() {
		return f, refusal.New(refusal.PreconditionFailed, "user_id property set to '%s' but authenticated user was '%s'",
			p.UserID, ch.principal.Name)
	}
	if p.Flags&field.HasPriority != 0 {
		f.Priority = p.Priority
	}
	if p.Flags&field.HasExpiration != 0 {
		ttl, why := parseExpiration(p.Expiration)
		if why != "" {
			return f, refusal.New(refusal.PreconditionFailed, "invalid expiration '%s': %s", p.Expiration, why)
		}
		f.Expires, f.TTL = true, ttl
	}
	rewritten := false
	if p.Flags&field.HasReplyTo != 0 && string(p.ReplyTo) == ReplyQueue {
		if ch.replier == nil {
			return f, refusal.New(refusal.PreconditionFailed, "fast reply consumer does not exist")
		}
		p.ReplyTo, rewritten = []byte(ch.replier.address), true
	}
	for _, name := range [...]string{"CC", "BCC"} {
		v, ok := p.Headers.Get(name)
		if !ok {
			continue
		}
		if err := checkCopies(name, v); err != nil {
			return f, err
		}
	}
	if _, ok := p.Headers.Get("BCC"); ok {
		rewritten = true
	}
	if rewritten {
		ch.rewrite(p)
	}
	return f, nil
}

// parseExpiration parses a TTL in ms. If the TTL is invalid, the second result is RabbitMQ's
// error text.
func parseExpiration(s []byte) (ttl int64, why string) {
	digits := 0
	for digits < len(s) && (s[digits] >= '0' && s[digits] <= '9' || digits == 0 && len(s) > 1 && (s[0] == '-' || s[0] == '+')) {
		digits++
	}
	ttl, err := strconv.ParseInt(string(s[:digits]), 10, 64)
	switch {
	case errors.Is(err, strconv.ErrRange) || err == nil && ttl > lease.MaxTime:
		return 0, fmt.Sprintf("{value_too_large,%s}", s[:digits])
	case err != nil:
		return 0, "no_integer"
	case digits < len(s):
		return 0, fmt.Sprintf("{leftover_string,%q}", s[digits:])
	case ttl < 0:
		return 0, fmt.Sprintf("{value_negative,%d}", ttl)
	}
	return ttl, ""
}

// checkCopies checks that a CC or BCC header is an array of strings.
func checkCopies(name string, v field.Value) error {
	if v.Tag != field.TagArray {
		return refusal.New(refusal.PreconditionFailed, "invalid message: {unacceptable_type_in_header,%q,%s}", name, field.TypeName(v.Tag))
	}
	for e := range v.Elements() {
		if _, ok := e.Str(); !ok {
			return refusal.New(refusal.PreconditionFailed, "invalid message: {unacceptable_type_in_header,%q,%s}", name, field.TypeName(e.Tag))
		}
	}
	return nil
}

// rewrite re-encodes the properties without the BCC header. The parsed properties p keep the
// header, for routing.
func (ch *Channel) rewrite(p *field.Properties) {
	c := &ch.content
	kept := *p
	kept.Headers = p.Headers.Without(nil, "BCC")
	c.Properties = kept.AppendTo(nil)
}

// routingKeys returns the message's own routing key and those of its CC and BCC headers, in a buffer that is reused.
func (ch *Channel) routingKeys(p *field.Properties) [][]byte {
	ch.keys = append(ch.keys[:0], ch.content.Key)
	for _, name := range [...]string{"CC", "BCC"} {
		v, _ := p.Headers.Get(name)
		for e := range v.Elements() {
			if key, ok := e.Str(); ok { // checkCopies refuses the message for any other element
				ch.keys = append(ch.keys, key)
			}
		}
	}
	return ch.keys
}

// route returns the queues that the message goes to.
func (ch *Channel) route(p *field.Properties) (queues.Routes, error) {
	c := &ch.content
	routes, err := ch.router.RouteAll(c.Exchange, ch.routingKeys(p), route.Table(p.Headers))
	switch {
	case errors.Is(err, broker.ErrUnknownExchange):
		return routes, refusal.NoExchange(string(c.Exchange), ch.tenant)
	case errors.Is(err, broker.ErrInternalExchange):
		return routes, refusal.New(refusal.AccessRefused, "cannot publish to internal exchange '%s' in vhost '%s'", c.Exchange, ch.tenant)
	}
	return routes, err
}

// delayOf returns for how long an x-delayed-message exchange holds the message
// back, in ms.
func delayOf(p *field.Properties) int64 {
	v, ok := p.Headers.Get("x-delay")
	if !ok {
		return 0
	}
	if n, ok := v.Int(); ok {
		return min(max(n, 0), lease.MaxTime)
	}
	if f, ok := v.Float(); ok && f > 0 {
		return int64(min(f, lease.MaxTime))
	}
	if s, ok := v.Str(); ok {
		n, _ := strconv.ParseInt(strings.TrimSpace(string(s)), 10, 64)
		return min(max(n, 0), lease.MaxTime)
	}
	return 0
}

// negateDelay returns the headers with x-delay negated, so that republishing them does
// not delay the message again.
func negateDelay(t field.Table, ms int64) field.Table {
	v, _ := t.Get("x-delay")
	rest := t.Without(nil, "x-delay")
	switch v.Tag {
	case field.TagInt8, field.TagInt16, field.TagInt32: // clients expect the type that they chose
		raw := binary.BigEndian.AppendUint64(nil, uint64(-ms))
		return rest.AppendValue("x-delay", field.Value{Tag: v.Tag, Raw: raw[len(raw)-len(v.Raw):]})
	}
	return rest.AppendInt("x-delay", -ms)
}
