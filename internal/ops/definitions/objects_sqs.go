package definitions

import (
	"encoding/json"
	"slices"
)

// exportedQueue is an entry of the list "queues". RabbitMQ and its tools read only that list, so it
// also repeats the queues that sqs_queues defines.
type exportedQueue struct {
	Queue
	// OfSQS marks such a repeat, which would otherwise look like an AMQP queue with SQS attributes.
	OfSQS bool `json:"polylog_sqs,omitempty"`
}

// dropRepeatedSQSQueues removes the entries of "queues" that only repeat one of sqs_queues, since
// they would create the queue without its SQS behaviour, such as FIFO order. An entry that was given
// arguments stays, and so does anything malformed, which the import reports.
func (im *importing) dropRepeatedSQSQueues(parts map[string]json.RawMessage) {
	var queues, ofSQS []json.RawMessage
	if json.Unmarshal(parts["sqs_queues"], &ofSQS) != nil || json.Unmarshal(parts["queues"], &queues) != nil {
		return
	}
	defined := map[objectID]bool{}
	for _, text := range ofSQS {
		var x struct{ Name, Vhost string }
		if json.Unmarshal(text, &x) == nil {
			defined[objectID{im.vhostOf(x.Vhost), x.Name}] = true
		}
	}
	queues = slices.DeleteFunc(queues, func(text json.RawMessage) bool {
		var x exportedQueue
		return CheckValues(text, MaxValues) == nil && json.Unmarshal(text, &x) == nil &&
			x.OfSQS && len(x.Arguments) == 0 && defined[objectID{im.vhostOf(x.Vhost), x.Name}]
	})
	parts["queues"], _ = json.Marshal(queues) // cannot fail: the entries were parsed above
}
