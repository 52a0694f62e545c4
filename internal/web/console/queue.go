package console

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/browse"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// queuePage is one queue.
type queuePage struct {
	*queueRow
	Headline, Why string
	// Dies has the messages that the queue has dead-lettered recently, or is nil.
	Dies           *deadLetterTrack
	Rates, Waiting *chart
	Consumers      []consumerRow
	From           []browse.Source
	// Described holds the queue's settings, its policies and its SQS attributes.
	Described   apitypes.Queue
	Delayed     []apitypes.Scheduled
	Size        int64
	Kind        string
	KafkaName   string // set if it differs from the queue's name
	MayRead     bool
	MayWrite    bool
	MayAlter    bool
	NextDelayed string
}

// queueKinds names the types of queues.
var queueKinds = map[string]string{
	apitypes.TypeQueue: "queue", apitypes.TypeStream: "stream", apitypes.TypeSQS: "SQS standard queue", apitypes.TypeFIFO: "SQS FIFO queue",
}

// settingForm is the data of the form that changes a setting. It has no JSON tags, because the key
// "name" would replace the queue's name in that form.
type settingForm struct{ Name, Value, Default, Source, Label, Help string }

// Form returns the data of the form that changes a setting.
func (*queuePage) Form(s apitypes.QueueSetting) settingForm { return settingForm(s) }

// consumerRow is a consumer of a queue.
type consumerRow struct {
	Client, Address, Tag string
	Connection           string
	Holds                int // messages that its channel has not acknowledged
	Prefetch             int
	NoAck                bool
	Since                time.Time
}

func queueView(q *request) (*view, error) {
	name := q.FormValue("name")
	if x, found := q.logs().Lookup(name); !found || x.IsTopic {
		return nil, missing("queue", name)
	}
	x, err := q.logs().OpenQueue(access.Describe, name)
	if err != nil {
		return nil, err
	}
	if err := q.logs().RequireAnswer(q.Context(), x); err != nil {
		return nil, err
	}
	bounds, err := x.Bounds()
	if err != nil {
		return nil, err
	}
	p := &queuePage{
		queueRow: q.queueRow(x), Size: bounds.Bytes, KafkaName: x.KafkaAlias(), Kind: queueKinds[x.QueueType()],
		MayRead: q.mayRead(name) == nil, MayWrite: q.mayWrite(name) == nil, MayAlter: q.may(alterQueue.action, alterQueue.on, name) == nil,
	}
	p.Oldest = q.oldest(p.queueRow)
	p.Dies = q.c.history.recentDeadLetters(q, queueName{x.Vhost(), name})
	p.describe()
	q.c.history.draw(x.ID(), func(t *trace) {
		p.Rates = t.chart("/s", "in", "acknowledged", "redelivered")
		if p.Rates != nil {
			p.Waiting = t.chart("msg", "", "", "", "unacknowledged", "ready")
		}
	})
	p.Consumers = q.consumersOf(x)
	if x.IsStream() {
		p.Groups = q.groupsByPartition()[x.ID()]
	}
	return &view{page: "queue", Title: name, Data: p}, p.look(q)
}

// look fetches the details that need a call to the broker.
func (p *queuePage) look(q *request) error {
	ctx, cancel := context.WithTimeout(q.Context(), actionTime)
	defer cancel()
	bindings, err := q.logs().Sources(ctx, p.queue, pageRows)
	if err != nil {
		return err
	}
	p.From = bindings
	if p.Described, err = q.ops.Queue(q.Context(), p.Name); err != nil {
		return err
	}
	if p.Scheduled == 0 {
		return nil
	}
	p.Delayed, err = q.ops.Scheduled(q.Context(), p.Name, 0, 20)
	if err == nil && len(p.Delayed) > 0 {
		p.NextDelayed = span(time.Until(time.UnixMilli(p.Delayed[0].At)))
	}
	return err
}

// describe states what the queue holds, and what it has dead-lettered.
func (p *queuePage) describe() {
	switch {
	case p.queue.IsMirror():
		p.Headline, p.Why = "Read-only mirror: it follows another cluster.", "It opens for clients when its mirror is promoted or fails over."
	case p.queue.IsStream():
		p.Headline = "A stream: reading does not remove its messages."
	default:
		p.Headline = count(p.Ready, "message") + " ready, " + count(p.Counts.Consumers, "consumer") + "."
	}
	if d := p.Dies; d != nil {
		p.Why = fmt.Sprintf("%s since %s: %s. %s", count(d.Count, "dead letter"), clock(d.First), strings.TrimSuffix(d.Why, "."), d.kept())
	}
}

// connections asks the AMQP server for its connections.
func (q *request) connections() []rabbit.ConnectionInfo {
	s := q.c.node.AMQP()
	if s == nil {
		return nil
	}
	ctx, cancel := ops.WithTimeout(q.Context(), q.c.node, connectionsTime)
	defer cancel()
	return s.Connections(ctx)
}

// consumersOf lists a queue's AMQP consumers.
func (q *request) consumersOf(x *browse.Log) (all []consumerRow) {
	if x.Counts().Consumers == 0 {
		return nil
	}
	for _, c := range q.connections() {
		if c.Vhost != x.Vhost() {
			continue
		}
		for _, ch := range c.Channels {
			for _, consumer := range ch.Consumers {
				if consumer.Queue == x.Name() {
					all = append(all, consumerRow{
						Client: ops.AMQPClientName(&c), Address: hostOf(c.Client), Tag: consumer.Tag, Connection: c.Name, Holds: ch.Unacked,
						Prefetch: consumer.Prefetch, NoAck: consumer.NoAck, Since: c.Since,
					})
				}
			}
		}
	}
	slices.SortFunc(all, func(a, b consumerRow) int { return cmp.Or(compareNames(a.Client, b.Client), cmp.Compare(a.Tag, b.Tag)) })
	return all
}

// newQueue declares a queue, and optionally its dead-letter queue.
func newQueue(q *request) (*view, error) {
	name := strings.TrimSpace(q.FormValue("name"))
	if x, _ := q.logs().Lookup(name); x.IsTopic {
		return nil, ops.Errorf(ops.Conflict, "a topic is already called %q: choose another name", name)
	}
	limit, err := q.number("limit", -1, 1, math.MaxInt32)
	if err != nil {
		return nil, err
	}
	n := &apitypes.NewQueue{Type: q.FormValue("type"), Durable: true, Arguments: apitypes.Arguments{}, Settings: map[string]string{}}
	isSQS, isStream := n.Type == apitypes.TypeSQS, n.Type == apitypes.TypeStream
	for line := range strings.Lines(q.FormValue("settings")) {
		if setting, value, _ := strings.Cut(line, "="); strings.TrimSpace(line) != "" {
			n.Settings[strings.TrimSpace(setting)] = strings.TrimSpace(value)
		}
	}
	if q.FormValue("failed") != "" && !isStream {
		failed := deadLetterQueueName(name, isSQS)
		if _, _, err := q.ops.DeclareQueue(q.Context(), failed, &apitypes.NewQueue{Type: n.Type, Durable: true}); err != nil {
			return nil, err
		}
		if isSQS {
			n.Settings["dead-letter-target"] = failed
		} else { // use AMQP arguments, so that a client can redeclare the queue with the same arguments
			n.Arguments["x-dead-letter-exchange"], n.Arguments["x-dead-letter-routing-key"] = "", failed
		}
	}
	switch {
	case limit < 0 || isStream:
	case !isSQS:
		n.Arguments["x-delivery-limit"] = limit
	case n.Settings["dead-letter-target"] != "":
		n.Settings["delivery-limit"] = strconv.FormatInt(limit, 10)
	}
	_, created, err := q.ops.DeclareQueue(q.Context(), name, n)
	switch {
	case err != nil:
		return nil, err
	case !created:
		return q.done("queues", nil, "%s exists already.", name)
	}
	return q.done("queue", []string{"name", name}, "The queue %s was created.", name)
}

// deadLetterQueueName returns the name for a new queue's dead-letter queue. For SQS it avoids a
// dot, because an SQS name may have a dot only in the suffix .fifo.
func deadLetterQueueName(name string, isSQS bool) string {
	if !isSQS {
		return name + ".failed"
	}
	base := strings.TrimSuffix(name, ".fifo")
	return base + "-failed" + name[len(base):]
}

// alter changes one setting of a queue.
func alter(q *request) (*view, error) {
	name, setting := q.FormValue("name"), q.FormValue("setting")
	value := strings.TrimSpace(q.FormValue("value"))
	if setting == "dead-letter-target" {
		value = q.queueField("value")
	}
	changed, err := q.ops.ChangeQueue(q.Context(), name, map[string]string{setting: value})
	if err != nil {
		return nil, err
	}
	label, effect := setting, ""
	for _, s := range changed.Settings {
		if s.Name != setting {
			continue
		}
		label = s.Label
		if s.Source == "policy" {
			effect = " A policy overrides it with " + s.Value + "."
		}
	}
	return q.done("queue", []string{"name", name}, "“%s” was changed.%s", label, effect)
}

func purge(q *request) (*view, error) {
	name := q.FormValue("name")
	remove := q.ops.PurgeQueue
	if q.FormValue("all") != "" {
		remove = q.ops.EmptyQueue
	}
	purged, err := remove(q.Context(), name)
	switch {
	case err != nil:
		return nil, err
	case purged.Retained:
		return q.done("messages", []string{"name", name}, "Queue consumers skip %s. The records stay in the topic.",
			count(purged.Messages, "message"))
	}
	return q.done("queue", []string{"name", name}, "%s deleted.", capital(count(purged.Messages, "message")))
}

func removeQueue(q *request) (*view, error) {
	name := q.FormValue("name")
	n, err := q.ops.DeleteQueue(q.Context(), name, false, false, q.permanent())
	if err != nil {
		return nil, err
	}
	if n.Unknown {
		return q.done("queues", nil, "The queue %s was deleted, with an unknown number of messages.%s", name, trashNote(n.Trash))
	}
	return q.done("queues", nil, "The queue %s was deleted, with %s.%s", name, count(n.Messages, "message"), trashNote(n.Trash))
}

// deliver makes a scheduled message due immediately, or cancels it.
func deliver(q *request) (*view, error) {
	at, errA := q.number("at", 0, 0, math.MaxInt64)
	offset, errO := q.number("offset", 0, 0, math.MaxInt64)
	level, errL := q.number("level", 0, 0, math.MaxUint8)
	if err := cmp.Or(errA, errO, errL); err != nil {
		return nil, err
	}
	name := q.FormValue("name")
	change, did := q.ops.DeliverNow, "is ready for delivery"
	if q.FormValue("do") == "cancel" {
		change, did = q.ops.CancelScheduled, "was cancelled"
	}
	if err := change(q.Context(), name, apitypes.Scheduled{At: at, Offset: offset, Level: uint8(level)}); err != nil {
		return nil, err
	}
	return q.done("queue", []string{"name", name}, "Message %d %s.", offset, did)
}
