package health

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/record/removal"
	"github.com/polylog-mq/polylog/internal/state/unroutable"
)

// Verdict says how much it matters that messages have left in one way.
type Verdict uint8

// The verdicts. Their String says what each means.
const (
	NoLoss Verdict = iota
	Requested
	Tolerated
	Suspect
	Lost
	Misdirected
)

// String describes the verdict for the manual.
func (v Verdict) String() string {
	return [...]string{
		NoLoss:      "no finding",
		Requested:   "note",
		Tolerated:   "note; warning if expected",
		Suspect:     "note; warning if expected, or if the workers fall short",
		Lost:        "warning; note if exempt",
		Misdirected: "warning",
	}[v]
}

// Intent is a set of signs that an application has chosen to lose messages.
type Intent uint8

// The signs.
const (
	// DropsHead is set if a queue's arguments or policies name drop-head.
	DropsHead Intent = 1 << iota
	// Temporary is set for a queue that ends with its client, or belongs to one subscriber.
	Temporary
)

// Ruling is one row of Rulings.
type Ruling struct {
	// The row covers the removals with one of Outcomes and one of Reasons, or any reason if Reasons is nil. It also
	// covers the unroutable messages with one of Unrouted.
	Reasons  []removal.Reason
	Outcomes []removal.Outcome
	Unrouted []unroutable.Outcome
	// What says how the messages have left, in a finding and in the manual.
	What    string
	Verdict Verdict
	// Excuses has the signs that make the finding a note, unless the object is expected.
	Excuses Intent
	// Code and Cause identify the finding. Check and Remedy, if not "", replace the catalogue's.
	Code          Code
	Cause         Cause
	Check, Remedy string
}

const (
	sendAgain  = "Send the lost messages again if they matter."
	ifDropHead = "If only fresh messages matter, give the queue a policy with overflow=drop-head."
	onRequest  = "If nobody meant that, look for the client in the audit log, and send the messages again."
)

var noTarget = []removal.Outcome{removal.NoOutcome, removal.Dropped}

func reasons(all ...removal.Reason) []removal.Reason { return all }

// Rulings gives every reason and outcome of the accounts its verdict. The first matching row applies. Causes that are
// newer than the check losses belong to flows, also for a topic or a group.
var Rulings = []*Ruling{
	{Outcomes: []removal.Outcome{removal.DeadLettered}, What: "dead-lettered"},
	{
		Outcomes: []removal.Outcome{removal.Undeliverable}, What: "dead letters without a target",
		Verdict: Misdirected, Code: DeadLettersDropped,
	},
	{
		Reasons: reasons(removal.Retention), Outcomes: noTarget, What: "deleted by retention or a trim before acknowledgement",
		Verdict: Lost, Code: MessagesLost, Cause: Retention,
	},
	{
		Reasons: reasons(removal.MaxLength), Outcomes: noTarget, What: "dropped at its max length",
		Verdict: Lost, Excuses: DropsHead, Code: MessagesLost, Cause: Overflow, Check: "flows",
		Remedy: "Add consumers, or raise the max length. " + ifDropHead,
	},
	{
		Reasons: reasons(removal.DeliveryLimit), Outcomes: noTarget, What: "over the delivery limit, without a dead-letter target",
		Verdict: Lost, Code: MessagesLost, Cause: DeliveryLimit, Check: "flows",
		Remedy: "Give the queue a dead-letter target, and find out in the workers' log why the messages fail. " + sendAgain,
	},
	{
		Reasons: reasons(removal.Moved), Outcomes: []removal.Outcome{removal.Dropped}, What: "moved out, without reaching a queue",
		Verdict: Lost, Code: MessagesLost, Cause: NoQueue, Check: "flows", Remedy: "Check the destination of the redrive. " + sendAgain,
	},
	{
		Reasons: reasons(removal.Expired), Outcomes: noTarget, What: "expired, without a dead-letter target",
		Verdict: Suspect, Excuses: DropsHead | Temporary, Code: MessagesLost, Cause: Expired, Check: "flows",
		Remedy: "Start or add workers, lengthen the TTL, or give the queue a dead-letter target. " + ifDropHead,
	},
	{
		Reasons: reasons(removal.Rejected), Outcomes: noTarget, What: "rejected, without a dead-letter target",
		Verdict: Suspect, Code: MessagesLost, Cause: Rejected, Check: "flows",
		Remedy: "Give the queue a dead-letter target, and find out in the workers' log why they reject messages. " + sendAgain,
	},
	objectDeletion,
	{
		Reasons: reasons(removal.Purged), Outcomes: noTarget, What: "purged",
		Verdict: Requested, Code: MessagesLost, Cause: Purged, Check: "flows", Remedy: onRequest,
	},
	{
		Reasons: reasons(removal.Deleted), Outcomes: noTarget, What: "deleted one by one",
		Verdict: Requested, Code: MessagesLost, Cause: Deleted, Check: "flows", Remedy: onRequest,
	},
	{Reasons: reasons(removal.Moved, removal.Mirrored), Outcomes: noTarget, What: "moved to another queue, or removed at a mirror's source"},
	{Reasons: reasons(removal.Unknown, removal.NoMessage), Outcomes: noTarget, What: "gone before counting began, or no message"},
	{
		Reasons: reasons(removal.Age, removal.Size, removal.Request), Outcomes: noTarget,
		What: "removed from a topic's log; each reader that has missed them has its own finding",
	},
	{Unrouted: []unroutable.Outcome{unroutable.Dropped}, What: "matched no binding", Verdict: Tolerated, Code: KeyUnroutable},
	{
		Unrouted: []unroutable.Outcome{unroutable.Undelivered}, What: "meant for an SNS subscription without a queue",
		Verdict: Misdirected, Code: MessagesLost, Cause: NoQueue,
	},
	{Unrouted: []unroutable.Outcome{unroutable.Returned, unroutable.Filtered}, What: "returned to the publisher, or filtered out"},
}

// objectDeletion covers no count of an account, because an account ends with its object.
var objectDeletion = &Ruling{
	What: "deleted with their queue or topic", Verdict: Tolerated, Code: MessagesLost, Cause: ObjectDeleted, Check: "flows",
	Remedy: "If that was a mistake, see whether 'polylog trash list' has the object, and restore it. Otherwise send the messages again. " +
		"If the object is retired, run: polylog health expect OBJECT --remove",
}

// RulingOf returns the row for a removal. It is nil only if the reason or the outcome is invalid.
func RulingOf(why removal.Reason, outcome removal.Outcome) *Ruling {
	for _, r := range Rulings {
		if slices.Contains(r.Outcomes, outcome) && (r.Reasons == nil || slices.Contains(r.Reasons, why)) {
			return r
		}
	}
	return nil
}

// Unrouted returns how many of an exchange's unroutable messages Rulings reports under a code.
func Unrouted(counts *unroutable.Counts, code Code) (n int64) {
	for _, r := range Rulings {
		for _, outcome := range r.Unrouted {
			if r.Code == code {
				n += counts.Messages[outcome]
			}
		}
	}
	return n
}
