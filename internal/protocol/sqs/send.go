package sqs

import (
	"crypto/sha256"
	"encoding/binary"

	"github.com/polylog-mq/polylog/internal/broker/sqsmessage"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/record"
)

func (r *request) sendMessage(in *sendMessageInput) (*sendMessageOutput, error) {
	e := sendEntry{
		Body: in.Body, DelaySeconds: in.DelaySeconds, Attributes: in.Attributes, SystemAttributes: in.SystemAttributes,
		DeduplicationID: in.DeduplicationID, GroupID: in.GroupID,
	}
	if r.queue.Config().FIFO() && len(e.GroupID) == 0 {
		return nil, missing("MessageGroupId")
	}
	m, err := r.outgoing(&e)
	if err != nil {
		return nil, err
	}
	m.Client = r.Call
	sent := r.queue.Send(r.Context, []Outgoing{m})[0]
	if sent.Err != nil {
		return nil, sent.Err
	}
	x := r.sent(&e, sent.Offset)
	return &sendMessageOutput{
		BodyMD5: x.BodyMD5, AttributesMD5: x.AttributesMD5, SystemAttributesMD5: x.SystemAttributesMD5,
		MessageID: x.MessageID, SequenceNumber: x.SequenceNumber,
	}, nil
}

func (r *request) sendMessageBatch(in *sendBatchInput) (*sendBatchOutput, error) {
	if err := checkBatch(in.Entries, "Send", func(e *sendEntry) string { return e.ID }); err != nil {
		return nil, err
	}
	total := 0
	for i := range in.Entries {
		e := &in.Entries[i]
		total += len(e.Body) + size(e.Attributes)
		if !r.queue.Config().FIFO() {
			continue
		}
		if len(e.GroupID) == 0 {
			return nil, errValue.Say("The request must contain the parameter MessageGroupId.")
		}
		if _, err := r.deduplication(e); err != nil {
			return nil, err
		}
	}
	if total > maxMessage {
		return nil, errLongBatch.Say("Batch requests cannot be longer than %d bytes. You have sent %d bytes.", maxMessage, total)
	}
	out := new(sendBatchOutput)
	var list []Outgoing
	var entries []*sendEntry
	for i := range in.Entries {
		e := &in.Entries[i]
		m, err := r.outgoing(e)
		if err != nil {
			out.Failed = append(out.Failed, failed(e.ID, err))
			continue
		}
		m.Client = r.Call
		list, entries = append(list, m), append(entries, e)
	}
	if len(list) == 0 {
		return out, nil
	}
	for i, sent := range r.queue.Send(r.Context, list) {
		if sent.Err != nil {
			out.Failed = append(out.Failed, failed(entries[i].ID, sent.Err))
			continue
		}
		out.Successful = append(out.Successful, r.sent(entries[i], sent.Offset))
	}
	return out, nil
}

// outgoing checks a message and returns it as it goes into the queue.
func (r *request) outgoing(e *sendEntry) (m Outgoing, err error) {
	c := r.queue.Config()
	if len(e.Body) == 0 {
		return m, missing("MessageBody")
	}
	if !sqsmessage.IsText(e.Body) {
		return m, errContents
	}
	attributes, err := checkAttributes(e.Attributes)
	if err != nil {
		return m, err
	}
	if limit := c.Number(maximumSize); int64(len(e.Body)+size(e.Attributes)) > limit {
		return m, errValue.Say("One or more parameters are invalid. Reason: Message must be shorter than %d bytes.", limit)
	}
	if e.GroupID != nil && !isID(e.GroupID) {
		return m, notID("MessageGroupId", e.GroupID)
	}
	id, err := r.deduplication(e)
	if err != nil {
		return m, err
	}
	header, err := trace(e.SystemAttributes, r.TraceID)
	if err != nil {
		return m, err
	}
	m.Delay = -1
	switch d := e.DelaySeconds; {
	case d == nil:
	case *d < 0 || *d > maxDelay:
		return m, invalid(delaySeconds, *d, "DelaySeconds must be >= 0 and <= 900.")
	case c.FIFO() && *d != 0:
		return m, invalid(delaySeconds, *d, "The request include parameter that is not valid for this queue type.")
	case !c.FIFO():
		m.Delay = *d * 1000
	}
	stored := sqsmessage.Message{
		Body:          e.Body,
		Attributes:    attributes,
		Group:         e.GroupID,
		Deduplication: id,
		Trace:         header,
		Sender:        r.Caller.Name,
	}
	m.Record = stored.Record(r.now())
	if id != nil {
		m.DedupKey = deduplicationKey(c, e.GroupID, id)
	}
	return m, nil
}

func notID(parameter string, value []byte) error {
	return invalid(parameter, string(value), parameter+" can only include alphanumeric and punctuation characters. 1 to 128 in length.")
}

// deduplication returns a message's deduplication id, nil for a standard queue.
func (r *request) deduplication(e *sendEntry) ([]byte, error) {
	c := r.queue.Config()
	switch {
	case e.DeduplicationID != nil && !isID(e.DeduplicationID):
		return nil, notID("MessageDeduplicationId", e.DeduplicationID)
	case e.DeduplicationID != nil && !c.FIFO():
		return nil, invalid("MessageDeduplicationId", string(e.DeduplicationID),
			"The request includes a parameter that is not valid for this queue type.")
	case e.DeduplicationID != nil || !c.FIFO():
		return e.DeduplicationID, nil
	case c.Get(contentBased) != "true":
		return nil, errValue.Say("The queue should either have ContentBasedDeduplication enabled or MessageDeduplicationId provided explicitly")
	}
	return sqsmessage.ContentID(e.Body), nil
}

// ContentKeys returns the function that computes SendMessage's deduplication key for a message
// without a deduplication id. It returns nil unless the queue has content-based deduplication.
func (d *Definition) ContentKeys() func(group, body []byte) [16]byte {
	c := &Config{Attributes: d.Attributes}
	if !c.FIFO() || c.Get(contentBased) != "true" {
		return nil
	}
	return func(group, body []byte) [16]byte { return deduplicationKey(c, group, sqsmessage.ContentID(body)) }
}

// deduplicationKey returns a message's deduplication key, scoped to its group or to the whole
// queue, as configured.
func deduplicationKey(c *Config, group, id []byte) (key [16]byte) {
	if c.Get(scope) != perGroup {
		group = nil
	}
	b := binary.AppendUvarint(nil, uint64(len(group)))
	sum := sha256.Sum256(append(append(b, group...), id...))
	copy(key[:], sum[:])
	return key
}

// sent returns the response entry for a sent message.
func (r *request) sent(e *sendEntry, o record.Offset) sentEntry {
	x := sentEntry{
		ID: e.ID, MessageID: MessageID(r.engine.Cluster(), r.queue.ID(), o).String(), BodyMD5: bodySum(e.Body),
		AttributesMD5: attributesSum(e.Attributes), SystemAttributesMD5: attributesSum(e.SystemAttributes),
	}
	if r.queue.Config().FIFO() {
		x.SequenceNumber = sequenceNumber(o)
	}
	return x
}

// checkBatch returns nil if the entries of a batch can be told apart.
func checkBatch[E any](entries []E, what string, id func(*E) string) error {
	switch n := len(entries); {
	case n == 0:
		return errEmptyBatch.Say("There should be at least one %sMessageBatchRequestEntry in the request.", what)
	case n > maxBatch:
		return errManyEntries.Say("Maximum number of entries per request are %d. You have sent %d.", maxBatch, n)
	}
	known := map[string]bool{}
	for i := range entries {
		x := id(&entries[i])
		if x == "" || len(x) > maxEntryID || !sqsmessage.IsName(x, "") {
			return errEntryID
		}
		if known[x] {
			return errSameEntryID.Say("Id %s repeated.", x)
		}
		known[x] = true
	}
	return nil
}

// failed returns the result of a failed batch entry. Batch entries carry the Query protocol's
// error codes, even in JSON.
func failed(id string, err error) failure {
	e := aws.AsError(ofBroker(err))
	return failure{ID: id, SenderFault: !e.Receiver, Code: e.QueryCode(), Message: e.Message}
}
