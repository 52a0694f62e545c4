package filterpolicy

import "errors"

// ErrTooCostly reports that the policies matched against one message have used up its steps.
var ErrTooCostly = errors.New("the filter policies need too many comparisons for this message")

// The weights of work. A step is one comparison of short values.
const (
	bytesPerStep = 16
	stepsToIndex = 8 // to add one value to an index
	stepsToFind  = 2 // to find a member of an object
	stepsToParse = 4 // to parse an IP address
)

// budget counts the work for one message. It counts steps rather than time, so that every node
// gives the same answer under any load. Results are meaningless once it is exhausted.
type budget struct{ spent, limit int }

// spend counts steps and the reading of bytes, and reports whether the budget covers them.
func (b *budget) spend(steps, bytes int) bool {
	b.spent += steps + bytes/bytesPerStep
	return !b.exhausted()
}

func (b *budget) exhausted() bool { return b.spent > b.limit }
