package httpsink

import (
	"maps"
	"net/http"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
)

// unanswered remembers the requests that the endpoint may still be working on. An endpoint that knows
// Idempotency-Key answers their repeats with 409 until it is done, which says nothing about the records.
// It may be used concurrently.
type unanswered struct {
	mu sync.Mutex
	// since has the time of each request's latest attempt without an answer.
	since map[requestKey]time.Time
}

// requestKey identifies a request by its first record, since a repeat may be batched differently.
type requestKey struct {
	from   origin
	offset record.Offset
}

// judge takes note of a request's answer, and returns its outcome in the light of the earlier attempts.
func (u *unanswered) judge(key requestKey, a answer, now time.Time) outcome {
	u.mu.Lock()
	defer u.mu.Unlock()
	at, known := u.since[key]
	switch {
	case a.status == 0 && a.outcome == failed:
		if u.since == nil {
			u.since = map[requestKey]time.Time{}
		}
		maps.DeleteFunc(u.since, func(_ requestKey, at time.Time) bool { return now.Sub(at) > conflictTime })
		u.since[key] = now
	case a.status == http.StatusConflict && known && now.Sub(at) <= conflictTime:
		return outage
	case a.outcome == delivered || a.outcome == refused:
		delete(u.since, key)
	}
	return a.outcome
}
