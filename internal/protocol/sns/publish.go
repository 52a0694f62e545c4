package sns

import (
	"cmp"
	"encoding/json"
	"errors"
	"strings"
	"sync"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/sns"
	"github.com/polylog-mq/polylog/internal/broker/sqsmessage"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/route"
)

func (r *request) publish(in *publishInput) (*publishOutput, error) {
	if in.PhoneNumber != "" {
		return nil, invalid("PhoneNumber: this server sends no SMS; publish to a topic")
	}
	if err := r.findTopic(cmp.Or(in.TopicARN, in.TargetARN), access.Produce); err != nil {
		return nil, err
	}
	n, err := r.notification(&in.message)
	if err = cmp.Or(err, r.tolerateSubject(&in.message)); err != nil {
		return nil, err
	}
	entries := [...]pendingEntry{{message: n}}
	if err := r.publishAll(entries[:]); err != nil {
		return nil, err
	}
	e := &entries[0]
	return &publishOutput{e.result.MessageID, e.result.SequenceNumber}, e.err
}

// publishError says what a retry does if only some of a topic's queues may have the message. It keeps SDKs from retrying
// when a standard topic's queue is full: that queue is likely to stay full, and each attempt would add a copy to the others.
func publishError(topic *route.Exchange, result sns.Notified, err error) error {
	if err == nil || result.Queues < 2 {
		return err
	}
	if refusal, ok := errors.AsType[*aws.Error](ofBroker(err)); ok && topic.FIFO {
		return refusal.Say("%s. Some queues may have the message, and a retry after five minutes repeats it there.",
			strings.TrimSuffix(refusal.Message, "."))
	}
	if !errors.Is(err, broker.ErrRejected) {
		return err
	}
	return errState.Say("%s. Other queues may have the message, and a retry repeats it there. "+
		"First let the full queue's consumers catch up, or raise its maximum length.", err)
}

// notification converts a request's message, which it aliases. The broker checks the result.
func (r *request) notification(m *message) (sns.Notification, error) {
	n := sns.Notification{
		Message: sqsmessage.Message{
			Body: m.Message, Attributes: make([]sqsmessage.Attribute, len(m.Attributes)),
			Group: m.GroupID, Deduplication: m.DeduplicationID, Trace: sqsmessage.TraceHeader(r.TraceID), Sender: r.Caller.Name,
		},
		Subject: string(m.Subject), Region: r.Region,
	}
	for i, a := range m.Attributes {
		n.Attributes[i] = sqsmessage.Attribute{Name: a.Name, Type: a.Value.DataType, Value: a.Value.StringValue}
		if sqsmessage.IsBinary(a.Value.DataType) {
			n.Attributes[i].Value = a.Value.BinaryValue
		}
	}
	var err error
	switch {
	case m.Structure == "" || n.Size() > sns.MaxNotification: // too long a message is refused without being parsed
	case m.Structure == "json":
		n.Body, err = bodyForQueues(m.Message)
	default:
		err = invalid("MessageStructure: it must be json or absent")
	}
	return n, err
}

// bodyForQueues returns the body that a message with one text per protocol has for SQS.
func bodyForQueues(structure []byte) ([]byte, error) {
	var byProtocol map[string]json.RawMessage
	if json.Unmarshal(structure, &byProtocol) != nil {
		return nil, invalid("Message Structure - JSON message body failed to parse")
	}
	var text, forQueues *string
	if json.Unmarshal(byProtocol["default"], &text) != nil || text == nil {
		return nil, invalid("Message Structure - No default entry in JSON message body")
	}
	if json.Unmarshal(byProtocol[protocolSQS], &forQueues) == nil && forQueues != nil { // Amazon ignores values that are not strings
		text = forQueues
	}
	return []byte(*text), nil
}

// pendingEntry is a message of a request, and its outcome.
type pendingEntry struct {
	message  sns.Notification
	answered sync.WaitGroup
	result   sns.Notified
	err      error
}

func (r *request) publishBatch(in *publishBatchInput) (*publishBatchOutput, error) {
	if err := checkEntryIDs(in.Entries); err != nil {
		return nil, err
	}
	entries, total := make([]pendingEntry, len(in.Entries)), 0
	for i := range entries {
		e := &entries[i]
		e.message, e.err = r.notification(&in.Entries[i].message)
		if err := cmp.Or(e.message.CheckIDs(r.topic.Exchange), r.tolerateEntry(&in.Entries[i].message, e.message.Attributes)); err != nil {
			return nil, err
		}
		total += e.message.Size()
	}
	if total > sns.MaxNotification {
		return nil, errLongBatch.Say("The length of all the messages put together is more than the limit of %d bytes.", sns.MaxNotification)
	}
	if err := r.publishAll(entries); err != nil {
		return nil, err
	}
	out := new(publishBatchOutput)
	for i := range entries {
		e, id := &entries[i], in.Entries[i].ID
		if e.err == nil {
			out.Successful = append(out.Successful, publishedEntry{id, publishOutput{e.result.MessageID, e.result.SequenceNumber}})
			continue
		}
		refusal := aws.AsError(ofBroker(e.err))
		out.Failed = append(out.Failed, failure{ID: id, Code: refusal.QueryCode(), Message: refusal.Message, SenderFault: !refusal.Receiver})
	}
	return out, nil
}

// publishHere is publishAll at the node that publishes. In a FIFO group an entry waits for the previous one, and fails if
// that one has failed: otherwise the client's retry would arrive out of order.
func publishHere(b *broker.Broker, topic *route.Exchange, entries []pendingEntry, client shard.Client) {
	latest := map[string]*pendingEntry{}
	for i := range entries {
		e := &entries[i]
		if p := latest[string(e.message.Group)]; p != nil && e.err == nil {
			p.answered.Wait()
			if p.err != nil {
				e.err = aws.ErrUnavailable.Say("An earlier entry of the same message group has failed; publish this one again after it.")
			}
		}
		if topic.FIFO {
			latest[string(e.message.Group)] = e
		}
		if e.err != nil {
			continue
		}
		e.message.Client = client
		e.answered.Add(1)
		b.SNS.Notify(topic, &e.message, func(result sns.Notified, err error) {
			e.result, e.err = result, publishError(topic, result, err)
			e.answered.Done()
		})
	}
	for i := range entries {
		entries[i].answered.Wait()
	}
}

// checkEntryIDs returns nil if a batch has a valid number of entries, which can be told apart.
func checkEntryIDs(entries []batchEntry) error {
	switch n := len(entries); {
	case n == 0:
		return errEmptyBatch
	case n > maxBatch:
		return errManyEntries
	}
	known := map[string]bool{}
	for i := range entries {
		id := entries[i].ID
		if id == "" || len(id) > maxEntryID || !sqsmessage.IsName(id, "") {
			return errEntryID
		}
		if known[id] {
			return errSameEntryID
		}
		known[id] = true
	}
	return nil
}
