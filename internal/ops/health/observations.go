package health

import (
	"time"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
)

// Observations are the facts of one moment.
type Observations struct {
	// Complete is set if all checks have looked at all objects, so that a condition which is missing has ended.
	Complete   bool
	Conditions []Condition
	Delays     []Delay
	Stalls     []Stall
	Losses     []Loss
	// Readers has one element for each partition, also without a backlog. Those of one object are adjacent.
	Readers     []Reader
	DeadLetters []DeadLetters
	Unroutable  []Unroutable
	Removals    []Removals
	Deletions   []Deletion
	// Logs has the queues and topics that exist, and the queues in the trash. It is nil unless all were looked at.
	Logs map[record.TopicID]bool
}

// Use says whether anybody is expected to read an object. With the zero value, somebody is.
type Use struct {
	// Discards is set for a topic, and for a queue that removes messages by a TTL or its max length. SQS retention is
	// no TTL.
	Discards bool
	// Consumed is set if a queue has or has had a consumer, or if a topic's workers are connected or have acknowledged
	// since its last purge.
	Consumed bool
	// Paused is set for a paused job, a mirror's copy that has not opened, and the queue of an absent MQTT or STOMP subscriber.
	Paused bool
}

// exempt reports whether waiting and discarded messages are normal, unless a rule says otherwise.
func (u Use) exempt() bool { return u.Paused || u.Discards && !u.Consumed }

// Condition is a state that is a problem for as long as it lasts. Its fields are as in Finding.
type Condition struct {
	Code     Code
	Object   Object
	Message  string
	Redacted string
	Cause    Cause
	Evidence []Fact
	Amount   int64
	// Use is set if the state is a problem only for an expected reader.
	Use Use
	// Check, if not "", replaces the catalogue's, for a cause that must not fail a check which is older than it.
	Check string
}

// Delay is a condition that is a problem once it has lasted for its object's limit.
type Delay struct {
	Condition
	For time.Duration
}

// Stall is a condition that is a problem once a position has stayed the same for its object's limit. In its message,
// the first Lasting is replaced with that time.
type Stall struct {
	Condition
	Position int64
}

// Lasting is a placeholder in the message of a Stall. No name contains it.
const Lasting = "\x00"

// Loss is a durable counter of lost messages, whose value is Condition.Amount. Code, object and cause identify it.
type Loss struct {
	Condition
	// At is the stored time of the counter's last rise. If it is zero, only a rise that this node has seen can warn.
	At time.Time
	// Ongoing is set while the loss continues, or while its source keeps it open, as a query does until RESUME.
	Ongoing bool
}

// Removals is the account of a queue, of a topic's workers or of a share group. Rulings says what its counts mean.
type Removals struct {
	Object       Object
	Use          Use
	Intent       Intent
	Acknowledged int64
	// Counts may repeat a reason, as for several partitions.
	Counts []Removed
	// Connected is set if there are workers. Busy is set if they hold unacknowledged messages while others wait.
	Connected, Busy bool
}

// Removed is one count of an account. At is as in Loss.
type Removed struct {
	removal.Count
	At time.Time
}

// Deletion is an object that was deleted while it held messages.
type Deletion struct {
	Object   Object
	Messages int64
	At       time.Time
}

// Reader is a queue's consumers, a group, a sink or a query in one partition.
type Reader struct {
	Object Object
	// Topic and Partition name what is read. Topic is "" for a declared queue.
	Topic     string
	Partition int32
	Use       Use
	// Log is the id of the queue or topic, or 0 if its deletion is no loss of this reader.
	Log record.TopicID
	// Subscription names one consumer of an AMQP stream. Each has a position of its own.
	Subscription string

	// Waiting counts the messages that are due and undelivered, or for a log the offsets that the reader has yet to
	// commit. It omits delayed messages and parked dead letters, and is 0 if only markers and deleted records remain.
	Waiting int64
	// InFlight counts the delivered and unacknowledged messages that Waiting omits.
	InFlight int64
	// Passed counts all messages that have stopped waiting, for any reason. For a log it is the first waiting offset.
	Passed int64
	// Progress rises with each commit or acknowledgement, but not with expiry or redelivery. It must outlast a change
	// of leader.
	Progress int64
	// Outcomes is set for a queue's or topic's workers.
	Outcomes Outcomes
	// Redeliveries counts the deliveries of a queue's messages after their first. It may start again at any time.
	Redeliveries int64

	// Age is that of the oldest waiting message, if Measured is set. Otherwise the judge derives it from Passed and
	// Waiting; see History.NeedsAge. AgeError says why a measurement has failed.
	Age      time.Duration
	Measured bool
	AgeError string
	// Grouped is set for a queue with message groups, in which one group can be blocked while the others flow.
	Grouped bool
	// PendingFor is how long a Redis group's oldest pending entry has waited for its acknowledgement. For a queue the
	// judge derives it from Leased.
	PendingFor time.Duration
	// Leased lists, in order, the oldest messages that connected workers hold. It omits SQS leases, whose clients have
	// stated a deadline. LeasesUnknown is set if the leader has not answered.
	Leased        []Offsets
	LeasesUnknown bool
	// Returned lists, in order, the oldest messages whose failed deliveries the queue has counted, in flight or not.
	Returned []Returned
	// Batching is how long a sink may hold records by its configuration. It extends the limit.
	Batching time.Duration
	// Sink names the connector whose position a group only copies. The connector has findings of its own.
	Sink string

	// Consumers counts the members or subscriptions. Readers that poll have none, and show in LastSeen or by a rise of
	// Deliveries. That counter may start again at any time.
	Consumers, Deliveries int64
	LastSeen              time.Time
	// Commits is set for a consumer group, whose Passed is the offset at which a restarted member begins. While it has no
	// members, EmptyGeneration is its generation, which rises if one has come and gone.
	Commits         bool
	EmptyGeneration int32
	// Client names the consumer that owns the partition or holds the oldest message, if that is known.
	Client string
	// Member is the id of the consumer group's member that owns the partition. Several members can have one Client.
	Member string

	// Blocked is set if the reader waits at the last stable offset. Transaction is the transactional id that holds it.
	Blocked     bool
	Transaction string

	// NoCommit is set if a consumer group has no commit in the partition. Found is then the part of Waiting that was
	// there before the group, unless a commit has shown that the group reads such records. AgeAfterFound is the age
	// of the first later record, or 0 if there is none.
	NoCommit      bool
	Found         int64
	AgeAfterFound time.Duration
}

// Offsets is the range [First, Last] of a partition.
type Offsets struct{ First, Last int64 }

// Returned is an unsettled message, and the number of its failed deliveries.
type Returned struct{ Offset, Failures int64 }

// Outcomes counts how a queue's messages have ended. The counters outlast a change of leader.
type Outcomes struct {
	// Rejected includes the messages that have reached the delivery limit.
	Acknowledged, Rejected, Expired int64
	// Dropped is the part of Rejected for which the queue had no dead-letter target.
	Dropped int64
	// Retrying is no counter: that many messages wait in the retry queues to which the queue sends its dead letters.
	Retrying int64
}

// DeadLetters describes a dead-letter target, or the archive of a share group.
type DeadLetters struct {
	Object Object
	// Consumers counts the target's subscriptions. Retries is set if its message TTL passes messages on to another queue.
	Consumers int64
	Retries   bool
	// Failed counts the waiting messages that have failed. A message that has expired in a queue which has never had a
	// consumer was only delayed. Unread counts the messages that were not examined.
	Failed, Unread int64
	// Sources names the queues whose messages have failed.
	Sources []string
	// Latest is zero if the sources no longer remember a failure that went to this target.
	Latest Failure
}

// Failure says where, why and when a message was dead-lettered.
type Failure struct {
	Source string
	// Reason completes "the message ...", as "was rejected" does.
	Reason string
	At     time.Time
}

// Parks reports whether dead letters stay until an operator acts. Otherwise they need not be counted.
func (d *DeadLetters) Parks() bool { return d.Consumers == 0 && !d.Retries }

// Unroutable describes an exchange that has dropped messages which matched no binding.
type Unroutable struct {
	Object Object
	// Direct is set for a default or direct exchange, in which a key names its destination.
	Direct  bool
	Dropped int64
	// Key and At are those of the latest drop. Routable is set if that key has a destination by now.
	Key      string
	At       time.Time
	Routable bool
}
