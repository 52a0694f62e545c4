package apitypes

import "time"

// The values of Queue.Type.
const (
	TypeQueue  = "queue"
	TypeStream = "stream" // an AMQP or Redis stream
	TypeSQS    = "sqs"
	TypeFIFO   = "sqs-fifo"
	TypeTopic  = "topic" // a Kafka topic or Kinesis stream that can be used as a queue
)

// NewQueue describes a queue to declare.
type NewQueue struct {
	Durable    bool      `json:"durable" doc:"The default is false: a restart deletes the queue and its messages. Streams and SQS queues are always durable."`
	AutoDelete bool      `json:"autoDelete"`
	Arguments  Arguments `json:"arguments,omitempty"`
	// Type is TypeQueue (the default), TypeStream or TypeSQS. Streams and SQS queues are always
	// durable. An SQS queue whose name ends in .fifo is a FIFO queue.
	Type string `json:"type,omitempty"`
	// Settings are as in QueueChange.
	Settings map[string]string `json:"settings,omitempty"`
	// Tags are only for SQS queues.
	Tags map[string]string `json:"tags,omitempty"`
	// Table replaces Arguments for callers inside the server that have an AMQP field table. Such a
	// declaration is treated exactly as an AMQP client's.
	Table []byte `json:"-" yaml:"-"`
}

// Queue is a queue with its counts.
type Queue struct {
	Tenant     string    `json:"tenant" yaml:"tenant"`
	Name       string    `json:"name" yaml:"name"`
	Durable    bool      `json:"durable" yaml:"durable"`
	AutoDelete bool      `json:"autoDelete" yaml:"autoDelete"`
	Exclusive  bool      `json:"exclusive" yaml:"exclusive"`
	Arguments  Arguments `json:"arguments,omitempty" yaml:"arguments,omitempty"`
	// Topic is set for a topic that was not declared as a queue but can be used as one.
	Topic    bool `json:"topic,omitempty" yaml:"topic,omitempty"`
	Mirrored bool `json:"mirrored,omitempty" yaml:"mirrored,omitempty" doc:"It is a read-only mirror of another cluster, and has not opened."`
	// Type is TypeQueue, TypeStream, TypeSQS, TypeFIFO or TypeTopic.
	Type string `json:"type" yaml:"type"`
	// Settings are the effective settings that can be changed, and Policies the names of the
	// policies that apply. Lists of queues omit both.
	Settings []QueueSetting `json:"settings,omitempty" yaml:"settings,omitempty"`
	Policies []string       `json:"policies,omitempty" yaml:"policies,omitempty"`
	Warnings []string       `json:"warnings,omitempty" yaml:"warnings,omitempty" doc:"Settings that have no effect or lose messages, such as a dead-letter target that does not exist. Lists of queues omit them."`
	// Attributes and Tags are those of SQS. Lists of queues omit both.
	Attributes map[string]string `json:"attributes,omitempty" yaml:"attributes,omitempty"`
	Tags       map[string]string `json:"tags,omitempty" yaml:"tags,omitempty"`

	Unknown bool `json:"unknown,omitempty" yaml:"unknown,omitempty" doc:"The shard does not answer, and this node has no replica of it. Counts, rates and offsets then mean nothing."`

	Ready     int64 `json:"ready" yaml:"ready"`
	Unacked   int64 `json:"unacked" yaml:"unacked"`
	Scheduled int64 `json:"scheduled" yaml:"scheduled"`
	Dying     int64 `json:"dying" yaml:"dying"`
	Bytes     int64 `json:"bytes" yaml:"bytes"`
	Consumers int64 `json:"consumers" yaml:"consumers"`

	Published   int64 `json:"published" yaml:"published"`
	Delivered   int64 `json:"delivered" yaml:"delivered"`
	Redelivered int64 `json:"redelivered" yaml:"redelivered"`
	Settled     int64 `json:"settled" yaml:"settled"`
	// PublishRate and SettleRate are in messages per second, over the latest sampling interval.
	PublishRate float64 `json:"publishRate" yaml:"publishRate"`
	SettleRate  float64 `json:"settleRate" yaml:"settleRate"`

	// FirstOffset and NextOffset bound the queue's log, from which it can be replayed.
	FirstOffset int64 `json:"firstOffset" yaml:"firstOffset"`
	NextOffset  int64 `json:"nextOffset" yaml:"nextOffset"`
	// Stalled says why a reader cannot continue, if a read of tiered or malformed records has just failed.
	Stalled string `json:"stalled,omitempty" yaml:"stalled,omitempty"`

	AtLeastOnce      bool     `json:"atLeastOnce,omitempty" yaml:"atLeastOnce,omitempty" doc:"A dead letter without a target waits in the queue, and counts as dying. Lists of queues omit it."`
	DeadLettersStuck string   `json:"deadLettersStuck,omitempty" yaml:"deadLettersStuck,omitempty" doc:"Why the dying messages cannot leave, if a target is missing or refuses them. Lists of queues omit it."`
	Account          *Account `json:"account,omitempty" yaml:"account,omitempty" doc:"Where the messages went. Lists omit it, as does a server without an answer from a shard."`
}

// Count is the number of messages that an operation affected.
type Count struct {
	Messages int64    `json:"messages" yaml:"messages"`
	Unknown  bool     `json:"unknown,omitempty" yaml:"unknown,omitempty" doc:"The shard of a deleted queue did not answer. The number then means nothing."`
	Trash    *InTrash `json:"trash,omitempty" yaml:"trash,omitempty" doc:"Set if a deleted queue went to the trash."`
}

// Redrive moves messages from a queue to another.
type Redrive struct {
	// To is the destination queue, in the same tenant.
	To string `json:"to"`
	// Max limits the number of messages; 0 means all ready messages.
	Max int64 `json:"max"`
	// Filter selects messages, in the syntax of the console's search.
	Filter string `json:"filter,omitempty"`
	// Edits change the JSON value of each message.
	Edits []Edit `json:"edits,omitempty"`
	// Rate limits the messages per second; 0 means no limit.
	Rate int64 `json:"rate,omitempty"`
	// StopAfter ends the redrive once this many messages were dead-lettered again; 0 means never.
	StopAfter int64 `json:"stopAfter,omitempty"`
}

// QueueSetting is the effective value of a queue's setting.
type QueueSetting struct {
	Name string `json:"name" yaml:"name"`
	// Value is a number, a duration such as 1h30m, a name, or "" for no limit or no target.
	Value string `json:"value" yaml:"value"`
	// Default describes the default value, such as "unlimited" or "30s".
	Default string `json:"default" yaml:"default"`
	// Source is "default", "queue" or "policy".
	Source string `json:"source" yaml:"source"`
	Label  string `json:"label" yaml:"label"`
	Help   string `json:"help" yaml:"help"`
}

// QueueChange changes settings of a queue.
type QueueChange struct {
	// Settings maps the name of a QueueSetting, or of an SQS attribute, to its new value. An empty
	// value restores the default.
	Settings map[string]string `json:"settings"`
}

// Purged is the result of a purge.
type Purged struct {
	Messages int64 `json:"messages" yaml:"messages"`
	// Retained is set for a topic: its queue consumers skip the messages, but the records stay in
	// the log for all other readers.
	Retained bool `json:"retained,omitempty" yaml:"retained,omitempty"`
}

// Edit replaces a string, number, boolean or null in a JSON document.
type Edit struct {
	// Path lists the field names and array indexes that lead to the value.
	Path []string `json:"path"`
	// To is the new value as JSON text, so a string includes its quotes.
	To string `json:"to"`
}

// The values of Operation.State.
const (
	OperationRunning = "running"
	OperationPaused  = "paused"
	OperationDone    = "done"
	OperationStopped = "stopped" // by a user
	OperationAborted = "aborted" // by Redrive.StopAfter
	OperationFailed  = "failed"
)

// Operation is a redrive, or a deletion of selected messages, that runs or ran recently.
type Operation struct {
	ID    string `json:"id" yaml:"id"`
	Queue string `json:"queue" yaml:"queue"`
	// To is the destination, or "" if the operation deletes messages.
	To string `json:"to,omitempty" yaml:"to,omitempty"`
	// State is one of the constants OperationRunning to OperationFailed. Error explains OperationFailed.
	State string `json:"state" yaml:"state"`
	Error string `json:"error,omitempty" yaml:"error,omitempty"`
	// Done is the number of messages processed, and Total the estimated number to process.
	// Again counts the messages that the destination has dead-lettered again.
	Done  int64 `json:"done" yaml:"done"`
	Total int64 `json:"total" yaml:"total"`
	Again int64 `json:"again" yaml:"again"`
	// Skipped counts the selected messages that stay in the queue because they were in flight.
	Skipped int64 `json:"skipped" yaml:"skipped"`
	// Node is the id of the node that runs the operation.
	Node    uint64    `json:"node" yaml:"node"`
	Started time.Time `json:"started" yaml:"started"`
	// Rate is the limit in messages per second, or 0.
	Rate int64 `json:"rate,omitempty" yaml:"rate,omitempty"`
}
