package sqs

import (
	"strconv"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/sqsmessage"
	"github.com/polylog-mq/polylog/internal/lib/awskey"
)

// isID reports whether b can be the id of a group, or of a deduplication: letters,
// digits and punctuation.
func isID(b []byte) bool { return awskey.IsGroupID(b) }

// message converts a delivery to the message in a ReceiveMessage response.
func (r *request) message(d *queues.Delivery, in *receiveInput) message {
	m := sqsmessage.FromRecord(&d.Record, r.queue.ID())
	cluster := r.engine.Cluster()
	out := message{
		MessageID:     MessageID(cluster, m.Partition, m.Offset).String(),
		ReceiptHandle: receiptOf(cluster, d.Lease),
		Body:          m.Body, BodyMD5: bodySum(m.Body),
	}
	for _, a := range m.Attributes {
		if selected(in.MessageNames, a.Name) {
			out.Attributes = append(out.Attributes, shown(a))
		}
	}
	out.AttributesMD5 = attributesSum(out.Attributes)
	if len(in.AttributeNames)+len(in.SystemNames) > 0 {
		out.System = r.systemAttributes(d, &m, in)
	}
	return out
}

// systemAttributes returns the system attributes that a receive asks for.
func (r *request) systemAttributes(d *queues.Delivery, m *sqsmessage.Received, in *receiveInput) (all []queueAttribute) {
	add := func(name, value string) {
		if value != "" && (selected(in.AttributeNames, name) || selected(in.SystemNames, name)) {
			all = append(all, queueAttribute{name, value})
		}
	}
	sender := m.Sender
	if sender == "" {
		sender = r.Account
	}
	add("SenderId", sender)
	add("SentTimestamp", strconv.FormatInt(max(0, d.Record.Timestamp), 10))
	add("ApproximateReceiveCount", strconv.FormatInt(int64(d.Attempts)+1, 10))
	add("ApproximateFirstReceiveTimestamp", strconv.FormatInt(r.firstReceive(d, m), 10))
	add("MessageGroupId", string(m.Group))
	add("MessageDeduplicationId", string(m.Deduplication))
	add(traceHeader, string(m.Trace))
	if r.queue.Config().FIFO() {
		add("SequenceNumber", sequenceNumber(d.Record.Offset))
	}
	if m.Source != "" && m.Source != r.queue.Name() { // otherwise it was redriven
		add("DeadLetterQueueSourceArn", arn(r.Region, r.tenant, m.Source))
	}
	return all
}
