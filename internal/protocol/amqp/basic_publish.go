package amqp

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/sns"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/state/unroutable"
)

// basic.publish routes a message to queues by its exchange, routing key and headers. Messages
// of a burst with the same queues, priority, TTL and delay form one batch (batch.go).
//
// As in RabbitMQ, immediate is refused (540). Persistent or not, a message is on disk before it
// is confirmed.

// publishState holds the publishing state that a connection's channels share. Its buffers are
// reused for every message.
type publishState struct {
	router        *queues.Router
	keys          [][]byte       // routing keys of the current message
	tracer        *queues.Router // routes the trace copies (trace.go); nil until first used
	allowedQueues allowedQueues
	blocked       bool // the connection is blocked by a resource alarm

	// The message that is being read.
	publish wire.BasicPublish
	header  wire.ContentHeader
	props   wire.Properties
	convert converter
}

// publishMessage handles the channel's fully assembled message.
func (ch *channel) publishMessage(body []byte) error {
	c, p := &ch.content, &ch.props
	ch.counts.receive(len(body))
	if ch.confirms.active() {
		ch.counts.count(receivedConfirm)
	}
	if c.immediate {
		return refuse(codeNotImplemented, "immediate=true")
	}
	if err := p.Parse(c.properties); err != nil {
		return fmt.Errorf("properties: %w", err)
	}
	p.Headers.Normalize() // modifies c.properties in place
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
		if info.Delay = delayOf(p); info.Delay > 0 {
			p.Headers = negateDelay(p.Headers, info.Delay)
			ch.rewrite(p)
		}
	}
	ch.counts[routed].Add(int64(len(routes.Queues)))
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
func (s *session) property(name string) []byte {
	switch p := &s.props; {
	case name == "message_id" && p.Flags&wire.HasMessageID != 0:
		return p.MessageID
	case name == "correlation_id" && p.Flags&wire.HasCorrelationID != 0:
		return p.CorrelationID
	case name == "timestamp" && p.Flags&wire.HasTimestamp != 0:
		return strconv.AppendUint(nil, p.Timestamp, 10)
	}
	return nil
}

func (s *session) routerOf() *queues.Router {
	if s.router == nil {
		s.router = s.server.opts.Broker.Queues.NewRouter(s.tenant)
		s.router.Properties(s.property)
	}
	return s.router
}

// ImpersonatorTag is the user tag that allows publishing with another user's user-id.
const ImpersonatorTag = "impersonator"

// impersonates reports whether the client may publish with another user's user-id.
func (s *session) impersonates() bool {
	u := s.server.opts.Broker.Metadata.User(s.principal.Name)
	return s.isInternal() || u != nil && u.HasTag(ImpersonatorTag)
}

// checkProperties validates the properties that the broker interprets, and rewrites
// those that consumers must not see.
func (ch *channel) checkProperties(p *wire.Properties, body []byte) (queues.BatchInfo, error) {
	f := queues.BatchInfo{Bytes: int64(len(body))}
	if p.Flags&wire.HasUserID != 0 && string(p.UserID) != ch.principal.Name && !ch.impersonates() {
		return f, refuse(codePreconditionFailed, "user_id property set to '%s' but authenticated user was '%s'",
			p.UserID, ch.principal.Name)
	}
	if p.Flags&wire.HasPriority != 0 {
		f.Priority = p.Priority
	}
	if p.Flags&wire.HasExpiration != 0 {
		ttl, why := parseExpiration(p.Expiration)
		if why != "" {
			return f, refuse(codePreconditionFailed, "invalid expiration '%s': %s", p.Expiration, why)
		}
		f.Expires, f.TTL = true, ttl
	}
	rewritten := false
	if p.Flags&wire.HasReplyTo != 0 && string(p.ReplyTo) == replyQueue {
		if ch.replier == nil {
			return f, refuse(codePreconditionFailed, "fast reply consumer does not exist")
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
func checkCopies(name string, v wire.Value) error {
	if v.Tag != wire.TagArray {
		return refuse(codePreconditionFailed, "invalid message: {unacceptable_type_in_header,%q,%s}", name, typeName(v.Tag))
	}
	for e := range v.Elements() {
		if _, ok := e.Str(); !ok {
			return refuse(codePreconditionFailed, "invalid message: {unacceptable_type_in_header,%q,%s}", name, typeName(e.Tag))
		}
	}
	return nil
}

// rewrite re-encodes the properties without the BCC header. The parsed properties p keep the
// header, for routing.
func (ch *channel) rewrite(p *wire.Properties) {
	c := &ch.content
	kept := *p
	kept.Headers = p.Headers.Without(nil, "BCC")
	c.properties = kept.AppendTo(nil)
}

// routingKeys returns the message's own routing key and those of its CC and BCC headers, in a buffer that is reused.
func (ch *channel) routingKeys(p *wire.Properties) [][]byte {
	ch.keys = append(ch.keys[:0], ch.content.key)
	for _, name := range [...]string{"CC", "BCC"} {
		v, _ := p.Headers.Get(name)
		for e := range v.Elements() {
			ch.keys = append(ch.keys, e.Raw)
		}
	}
	return ch.keys
}

// route returns the queues that the message goes to.
func (ch *channel) route(p *wire.Properties) (queues.Routes, error) {
	c := &ch.content
	routes, err := ch.router.RouteAll(c.exchange, ch.routingKeys(p), route.Table(p.Headers))
	switch {
	case errors.Is(err, broker.ErrUnknownExchange):
		return routes, noExchange(string(c.exchange), ch.tenant)
	case errors.Is(err, broker.ErrInternalExchange):
		return routes, refuse(codeAccessRefused, "cannot publish to internal exchange '%s' in vhost '%s'", c.exchange, ch.tenant)
	}
	return routes, err
}

// delayOf returns for how long an x-delayed-message exchange holds the message
// back, in ms.
func delayOf(p *wire.Properties) int64 {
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
func negateDelay(t wire.Table, ms int64) wire.Table {
	v, _ := t.Get("x-delay")
	rest := t.Without(nil, "x-delay")
	switch v.Tag {
	case wire.TagInt8, wire.TagInt16, wire.TagInt32: // clients expect the type that they chose
		raw := binary.BigEndian.AppendUint64(nil, uint64(-ms))
		return rest.AppendValue("x-delay", wire.Value{Tag: v.Tag, Raw: raw[len(raw)-len(v.Raw):]})
	}
	return rest.AppendInt("x-delay", -ms)
}

// noRoute counts the channel's message for its exchange, and handles it as unroutable. filtered means
// that it had queues, but their filter policies have rejected it.
func (ch *channel) noRoute(filtered bool, body []byte) {
	c, outcome := &ch.content, unroutable.Dropped
	if c.mandatory {
		outcome = unroutable.Returned
	} else if filtered {
		outcome = unroutable.Filtered
	}
	if len(c.exchange)+len(c.key)+len(body) > 0 { // a federation link publishes an empty message for each one that it skips
		ch.server.opts.Broker.Metadata.CountUnroutable(ch.tenant, string(c.exchange), c.key, outcome)
	}
	ch.unroutable(body)
}

// unroutable handles a message that matches no queue: it is returned if mandatory, then
// confirmed. Like any publish, it blocks during a resource alarm.
func (ch *channel) unroutable(body []byte) {
	ch.awaitUnblocked()
	c := &ch.content
	if !c.mandatory {
		ch.counts.count(dropped)
		if ch.tx == nil {
			ch.confirmDirectly()
		}
		ch.touch() // so that endBurst updates the counters
		return
	}
	ch.counts.count(returnedUnroutable)
	if ch.tx != nil {
		ch.tx.addReturn(ch, body)
		return
	}
	if memory, err := ch.awaitOutput(len(body)); err == nil { // else the connection has ended
		ch.sendReturn(c.exchange, c.key, c.properties, body)
		memory.Release()
	}
	ch.touch()
}

// sendReturn sends basic.return, immediately followed by its confirm.
func (ch *channel) sendReturn(exchange, key, properties, body []byte) {
	m := message{exchange: exchange, key: key, properties: properties, body: body}
	ch.endRun()
	ch.out.append(func(b []byte) []byte {
		b = ch.confirms.appendTo(b, ch.number) // earlier confirms that are ready
		b = ch.appendReturn(b, &m)
		if ch.confirms.active() {
			b = ch.confirms.ackReturned(b, ch.number)
		}
		return b
	})
}

// confirmDirectly confirms a publish that is not submitted to the broker.
func (ch *channel) confirmDirectly() {
	if !ch.confirms.active() {
		return
	}
	ch.endRun()
	span := [...]uint64{ch.confirms.add(1)}
	if ch.confirms.settle(span[:], committed) {
		ch.out.confirm(ch)
	}
}

// failUnknownOutcome closes a channel after a publish with an unknown outcome.
func (ch *channel) failUnknownOutcome(err error) {
	if !ch.closing && ch.phase == running {
		_ = ch.fail(ch, wire.IDBasicPublish, err, false)
	}
}

// awaitUnblocked returns when nothing blocks publishers, or the connection ends. On the poller,
// which must not wait, it returns immediately. That is safe: the poller has already called
// s.unblocked, and the broker refuses the publish if a resource alarm was raised since.
func (s *session) awaitUnblocked() {
	for !s.run.Polled {
		why := s.server.blockedBy()
		if why == "" {
			break
		}
		s.endQuiet()
		if !s.blocked && s.capabilities.connectionBlocked {
			s.out.method(0, &wire.ConnectionBlocked{Reason: []byte(why)})
		}
		s.blocked = true
		if !s.waitForAlarm() {
			return
		}
	}
	if s.blocked && s.capabilities.connectionBlocked {
		s.out.method(0, &wire.ConnectionUnblocked{})
	}
	s.blocked = false
}

// unblocked reports whether a publish need not wait.
func (s *session) unblocked() bool {
	return s.server.blockedBy() == "" && !s.server.opts.Broker.Metadata.Interrupted()
}

// blockedBy returns the reason that publishers are blocked, or "".
func (s *Server) blockedBy() string {
	health := s.opts.Broker.Health()
	if low := health.Low(); low != nil {
		return "low on " + strings.Join(low, " & ")
	}
	if s.opts.Broker.Metadata.CutOff() {
		return "no contact with a majority of the cluster"
	}
	return ""
}
