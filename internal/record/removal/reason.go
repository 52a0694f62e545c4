package removal

// Reason says why a message was removed. The numbers are stored, and never change their meaning.
type Reason uint8

// The reasons of queues and share groups, and then those of topics and streams. Unknown and
// Mirrored apply to both.
const (
	// Unknown covers whatever left before its shard began to count, acknowledged messages included.
	Unknown Reason = iota
	// NoMessage marks offsets that were never received: transaction markers, aborted records, gaps,
	// and those before the first that a share group read. It is in no Account.
	NoMessage
	Expired
	MaxLength
	Rejected
	DeliveryLimit
	Purged
	// Moved messages went to another queue, by a redrive or a drain.
	Moved
	// Deleted messages were removed one by one, or with the records of their topic.
	Deleted
	// Retention means that the log no longer had the message, or that it reached an SQS queue's retention period.
	Retention
	// Mirrored means that the source of a mirror had settled or removed the message.
	Mirrored

	Age
	Size
	// Request is a client's deletion or trim.
	Request
	reasons
)

var reasonNames = [reasons]string{
	"unknown", "no_message", "expired", "max_length", "rejected", "delivery_limit", "purged", "moved", "deleted", "retention", "mirrored",
	"age", "size", "request",
}

// String returns the reason's name in the API and in metrics.
func (r Reason) String() string { return reasonNames[r] }

// Valid reports whether r is one of the constants.
func (r Reason) Valid() bool { return r < reasons }

// Outcome says what became of a message that was expired, over the max length, rejected, over the delivery
// limit or moved. The numbers are stored.
type Outcome uint8

// The outcomes.
const (
	// NoOutcome is the outcome of all other reasons.
	NoOutcome Outcome = iota
	// Dropped means that no dead-letter target was configured.
	Dropped
	// DeadLettered means that at least one target has appended the message.
	DeadLettered
	// Undeliverable means that a target was configured, but the message reached none.
	Undeliverable
	outcomes
)

var outcomeNames = [outcomes]string{"", "dropped", "dead_lettered", "undeliverable"}

// String returns the outcome's name in the API and in metrics, "" for NoOutcome.
func (o Outcome) String() string { return outcomeNames[o] }

// Valid reports whether o is one of the constants.
func (o Outcome) Valid() bool { return o < outcomes }
