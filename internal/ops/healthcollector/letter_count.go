package healthcollector

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/record"
)

// countDeadLetters reads at most the newest maxCountedRecords records of a queue, and stops
// after about maxCountedBytes.
const (
	maxCountedRecords = 10_000
	maxCountedBytes   = 16 << 20
)

// letterCounts lets a periodic round skip reading a target again. A request always reads.
type letterCounts map[record.PartitionID]letterCount

// letterState has the counters without whose change a target's dead letters stay the same: the messages that are no
// longer ready in it, and the failures of its sources.
type letterState struct{ left, failures int64 }

// letterCount is the result of reading a target. pure is set if it held only dead letters.
type letterCount struct {
	letterState
	failed, unread int64
	pure           bool
}

// holds reports whether the count can stand for a later state. A target that keeps filling with dead letters is not
// read again and again.
func (n *letterCount) holds(now letterState) bool {
	return n.letterState == now || n.pure && n.left == now.left
}

// grownTo returns the count for a state that it holds for.
func (n *letterCount) grownTo(ready int64, now letterState) letterCount {
	grown := *n
	grown.letterState, grown.failed = now, min(n.failed+max(now.failures-n.failures, 0), ready)
	return grown
}

// countDeadLetters counts the ready messages of a queue that have failed; clients may also publish to a dead-letter
// target. Messages beyond the read limit are counted only if all the messages read have failed. Health does not depend
// on the bucket: if it would have to be read, all messages count. So they do if the first exceeds the read limit.
func countDeadLetters(q *queues.Queue, ready int64, failed func(*record.Record) bool) (n letterCount, _ error) {
	log, err := q.Partition().Log()
	if err != nil {
		return n, err
	}
	from := max(log.LastStable()-maxCountedRecords, 0)
	r := q.Browse(from)
	r.NoWait = true
	defer r.Close()
	var records int64
	whole := false
	for bytes := 0; bytes < maxCountedBytes && records < maxCountedRecords; {
		more, oversize, err := r.FillWithin(maxCountedBytes)
		if oversize > 0 && records == 0 || errors.Is(err, broker.ErrCold) || errors.Is(err, broker.ErrBucket) {
			return letterCount{failed: ready}, nil
		}
		if err != nil && !q.Deleted() {
			return n, err
		}
		if !more {
			whole = oversize == 0 && from <= log.LogStartOffset()
			break
		}
		bytes += r.Buffered()
		for rec := r.Take(); rec != nil; rec = r.Take() {
			records++
			if failed(rec) {
				n.failed++
			}
		}
	}
	if n.failed == records && records > 0 {
		return letterCount{failed: ready, pure: true}, nil
	}
	n.failed = min(n.failed, ready)
	if !whole { // otherwise the missing messages were consumed meanwhile
		n.unread = max(ready-records, 0)
	}
	return n, nil
}
