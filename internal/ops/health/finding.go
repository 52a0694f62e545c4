package health

import (
	"cmp"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// Severity says how urgent a finding is. A higher value is more urgent.
type Severity uint8

// The severities.
const (
	Note     Severity = iota // it is shown with its object, and alerts nobody
	Warning                  // an operator should investigate
	Critical                 // clients are refused, or would be after one more failure
)

// String returns the severity's name in the API and in metrics.
func (s Severity) String() string {
	return [...]string{"note", apitypes.StatusWarning, apitypes.StatusCritical}[s]
}

// Status returns the status of a check whose worst finding has the severity.
func (s Severity) Status() string {
	if s == Note {
		return apitypes.StatusOK
	}
	return s.String()
}

// Finding is one problem of one object. An object can have several findings with the same code.
type Finding struct {
	Code     Code
	Object   Object
	Check    string
	Scope    Scope
	Severity Severity
	Harm     apitypes.Harm
	// Start is when the oldest message began to wait, or when the latest loss happened. For other problems it is when
	// this node first saw them. It is zero for an old loss whose time is not known.
	Start time.Time
	// Message says what is wrong, and names the object.
	Message string
	// Redacted, if not "", replaces Message for a user who may not see all of the evidence.
	Redacted string
	// Cause is "" if the code or the message says all that is known.
	Cause    Cause
	Evidence []Fact
	// Remedy is the next step, in sentences. RedactedRemedy is to it what Redacted is to Message.
	Remedy, RedactedRemedy string
	// Amount orders findings of equal harm. It is the number of messages for a loss and for dead letters, and the wait
	// in nanoseconds for a reader.
	Amount int64
	// Mute is the rule that has muted the finding, or nil.
	Mute *Rule
	// Lease is set if a queue's or topic's hung or failing worker holds a message, by which the worker can be found.
	Lease *Lease
}

// Lease names a message in flight.
type Lease struct {
	Partition int32
	Offset    int64
}

// Alerts reports whether the finding counts for the status of its check.
func (f *Finding) Alerts() bool { return f.Severity > Note && f.Mute == nil }

// advise sets the remedy, which is written as in Entry. The pairs are further placeholders, each with its text.
func (f *Finding) advise(remedy string, pairs ...string) {
	if len(pairs) > 0 {
		f.Remedy = strings.NewReplacer(append(pairs, "OBJECT", f.Object.arguments())...).Replace(remedy)
		return
	}
	if before, after, named := strings.Cut(remedy, "OBJECT"); named {
		remedy = before + f.Object.arguments() + after
	}
	f.Remedy = remedy
}

// compareFindings orders the worst first.
func compareFindings(a, b Finding) int {
	if c := cmp.Or(cmp.Compare(b.Severity, a.Severity), b.Harm.Compare(a.Harm), cmp.Compare(b.Amount, a.Amount)); c != 0 {
		return c
	}
	return cmp.Compare(a.Message, b.Message)
}

// Fact is one piece of evidence.
type Fact struct {
	Name, Value string
	// Topic, if not "", limits the fact to users who may describe that topic or queue.
	Topic string
	// Content marks a part of a message, such as a routing key. Only users who may read the object see it.
	Content bool
	// Connection marks the name of a client's connection, which needs the role Monitoring.
	Connection bool
}

// Cause is a stable word for why a problem exists.
type Cause string

// The causes of ReaderBehind; see ReaderCauses.
const (
	OpenTransaction Cause = "open-transaction"
	Unassigned      Cause = "unassigned"
	NoConsumer      Cause = "no-consumer"
	Failing         Cause = "failing"
	Hung            Cause = "hung"
	TooSlow         Cause = "too-slow"
	NotKnown        Cause = "unknown"
	CatchingUp      Cause = "catching-up"
)

// The causes of ResultsWrong in the check flows.
const (
	Undecodable     Cause = "undecodable"
	IncompleteTable Cause = "incomplete-table"
)

// The causes of MessagesLost.
const (
	Retention Cause = "retention" // also a trim
	// PendingTrimmed lasts while the entries are pending. They count under Retention once a consumer asks for them.
	PendingTrimmed Cause = "pending-trimmed"
	Overflow       Cause = "overflow"
	NoQueue        Cause = "no-queue"
	Rejected       Cause = "rejected"
	Expired        Cause = "expired"
	DeliveryLimit  Cause = "delivery-limit"
	Purged         Cause = "purged"
	Deleted        Cause = "deleted"
	ObjectDeleted  Cause = "object-deleted"
)
