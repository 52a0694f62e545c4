package exec

// Counter names something that a task counts. The numbers are stored in tasks' records, so a new
// counter is added at the end.
type Counter uint8

// The counters. Those from Undecodable to Late, and Misplaced, are reasons for dropping a row.
const (
	RecordsIn        Counter = iota // records read from a source
	RecordsOut                      // records written to the sink, or rows sent to the client
	ExpressionFailed                // an expression or an aggregate failed for a row
	JoinMissed                      // a stream's row found no row in the table
	JoinRowNewer                    // such a row's key reached the table later, with a newer timestamp; a lower bound
	Undecodable                     // the key or the value could not be decoded
	BadTimestamp                    // the timestamp is negative, unreadable, or too far ahead of the clock
	Unwritable                      // the row could not be encoded, or the sink would refuse it
	Removed                         // retention removed the record before it was read
	NullKey                         // a table's record, a group or a joined row has no key
	NullValue                       // an aggregate or a join ignored a stream's record without a value
	Late                            // the row's window had closed, or another partition had a later row of a table's key
	// A row that was kept had missed some of its windows, or may have missed its session, its matches, a
	// correction or a table's past row, or came after a later result of its key.
	PartlyLate
	JoinUsedNewer // a stream's row was joined with a table's row that has a later timestamp
	Expired       // a result was older than the sink's retention when it was written; the Env counts it
	Misplaced     // a record of a query's table is not in the partition to which the query writes its key
	PartlyRead    // a record became a row, but did not fit its declared or inferred columns
	Miscomputed   // an aggregate exceeded its type or a limit, or a legacy integer wrapped around; a part of ExpressionFailed

	counterCount
)

var counterNames = [counterCount]string{
	"records-in", "records-out", "expression-failed", "join-missed", "join-row-newer",
	"undecodable", "bad-timestamp", "unwritable", "removed", "null-key", "null-value", "late",
	"partly-late", "join-used-newer", "expired", "misplaced", "partly-read", "miscomputed",
}

// String returns the counter's name in status reports and metrics.
func (c Counter) String() string { return counterNames[c] }

// Dropped reports whether the counter counts dropped rows.
func (c Counter) Dropped() bool { return c >= Undecodable && c <= Late || c == Misplaced }

// Warns reports whether the client of a query is warned of the rows that the counter counts.
func (c Counter) Warns() bool {
	return c.Dropped() || c == ExpressionFailed || c == PartlyRead || c == Miscomputed
}

// Counters holds a count for each Counter.
type Counters [counterCount]int64

// Add adds other counts, such as those of another task of the query.
func (c *Counters) Add(other *Counters) {
	for i, n := range other {
		c[i] += n
	}
}
