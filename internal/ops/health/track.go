package health

import (
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
)

type readerKey struct {
	object       Object
	topic        string
	partition    int32
	subscription string
}

func (r *Reader) key() readerKey { return readerKey{r.Object, r.Topic, r.Partition, r.Subscription} }

// track is the history of one reader's backlog in one partition. It ends with the backlog.
type track struct {
	// began and seen are the times of the first and the latest observation. moved is that of the latest progress, or
	// began. polled is when a client without a subscription last received a message, or zero.
	began, seen, moved, polled time.Time
	// These fields are from the latest observation.
	progress, deliveries, consumers, waiting int64
	inFlight                                 int64
	log                                      record.TopicID
	age                                      time.Duration
	// older and newer are earlier ages, half a window apart. The trend is measured from older.
	older, newer sample
	// marks date the waiting messages, oldest first. Those below inherited were waiting before the track began.
	marks     []mark
	inherited int64
	// lease is a message that workers have held at every observation from leasedAt to leaseSeen. leasedAt is zero if
	// they hold none.
	lease               int64
	leasedAt, leaseSeen time.Time
	// loop has the queue's latest redeliveries without a pause since leasedAt. redeliveries is the latest counter.
	loop         repeats
	redeliveries int64
	// retries follows Reader.Returned.
	retries []retry
	// owner has had a consumer group's partition since ownedAt. Of its earlier owners since the latest progress, former
	// had it longest, for formerFor.
	owner, former string
	ownedAt       time.Time
	formerFor     time.Duration
	// returns counts how often members have come to a consumer group without any, since the latest progress.
	// emptyGeneration is from the latest observation.
	returns         repeats
	emptyGeneration int32
}

type sample struct {
	at      time.Time
	age     time.Duration
	waiting int64
}

// mark says that the messages [begin, end), numbered as by Reader.Passed, were first seen waiting between two times.
// So a message ages from when it became due, and not from when a delayed one was published.
type mark struct {
	begin, end  int64
	first, last time.Time
}

// follow adds an observation of a backlog. The trend of its age covers between half of window and all of it.
func (h *History) follow(r *Reader, window time.Duration, now time.Time) *track {
	t := h.readers[r.key()]
	if t != nil && now.Before(t.seen) { // a request that began later has ended first
		return t
	}
	if t != nil && r.Deliveries > t.deliveries && r.Consumers+t.consumers == 0 {
		t.polled = now
	}
	if t == nil || r.Measured && r.Age > t.age+now.Sub(t.seen)+Interval { // the reader was moved back
		fresh := newTrack(r, now)
		if t != nil { // the age also jumps when an old message's lease ends
			fresh.retries, fresh.polled = t.retries, later(fresh.polled, t.polled)
			fresh.watchRetries(r, now)
		}
		h.readers[r.key()] = fresh
		return fresh
	}
	if r.Progress > t.progress {
		if !t.hasMoved() || now.Sub(t.moved) > window/2 { // the time of a standstill says nothing about the reader's speed
			t.older, t.newer = t.sample(), t.sample()
		}
		t.moved, t.former, t.formerFor, t.returns = now, "", 0, repeats{}
	} else if r.Commits && t.consumers == 0 && (r.Consumers > 0 || t.emptyGeneration > 0 && r.EmptyGeneration > t.emptyGeneration) {
		t.returns.count, t.returns.last = t.returns.count+1, now
	}
	t.observe(r, now)
	if now.Sub(t.newer.at) >= window/2 {
		t.older, t.newer = t.newer, t.sample()
	}
	return t
}

func newTrack(r *Reader, now time.Time) *track {
	t := &track{began: now, moved: now, redeliveries: r.Redeliveries}
	if r.Measured && r.Waiting > 0 {
		t.inherited = r.Passed + r.Waiting
		t.marks = []mark{{r.Passed, t.inherited, now.Add(-r.Age), now}}
	}
	t.observe(r, now)
	t.older, t.newer = t.sample(), t.sample()
	return t
}

func (t *track) observe(r *Reader, now time.Time) {
	t.seen, t.progress, t.deliveries, t.consumers, t.polled = now, r.Progress, r.Deliveries, r.Consumers, later(t.polled, r.LastSeen)
	t.waiting, t.inFlight, t.log, t.emptyGeneration = r.Waiting, r.InFlight, r.Log, r.EmptyGeneration
	t.mark(r.Passed, r.Passed+r.Waiting, now)
	t.watchLease(r, now)
	t.watchLoop(r, now)
	t.watchRetries(r, now)
	t.watchOwner(r, now)
	switch {
	case r.Waiting == 0:
		t.age = 0
	case r.Measured:
		t.age = r.Age
	default:
		m := t.marks[0]
		share := float64(max(r.Passed-m.begin, 0)) / float64(m.end-m.begin)
		t.age = now.Sub(m.first) - time.Duration(share*float64(m.last.Sub(m.first)))
	}
}

// watchLease follows one message in flight until it is gone, and then the oldest one. A worker that is merely slow
// finishes its oldest message within one job's time, however many it has prefetched.
func (t *track) watchLease(r *Reader, now time.Time) {
	switch {
	case r.LeasesUnknown:
	case len(r.Leased) == 0:
		t.leasedAt = time.Time{}
	case !t.leasedAt.IsZero() && slices.ContainsFunc(r.Leased, func(o Offsets) bool { return o.First <= t.lease && t.lease <= o.Last }):
		t.leaseSeen = now
	default:
		t.lease, t.leasedAt, t.leaseSeen = r.Leased[0].First, now, now
	}
}

// bypassedFor returns how long the watched message has been in flight, or 0 unless others were settled meanwhile.
func (t *track) bypassedFor() time.Duration {
	if t.leasedAt.IsZero() || !t.moved.After(t.leasedAt) {
		return 0
	}
	return t.leaseSeen.Sub(t.leasedAt)
}

func (t *track) watchOwner(r *Reader, now time.Time) {
	if r.Client == t.owner || r.Object.Stream != "" { // a Redis group's client holds an entry, and no partition
		return
	}
	if had := t.ownedFor(); t.owner != "" && had > t.formerFor {
		t.former, t.formerFor = t.owner, had
	}
	t.owner, t.ownedAt = r.Client, now
}

// restarts reports whether a consumer group's members keep leaving and returning without a commit, as when a record
// crashes them. They may wait longer each time, so the latest return counts for the default limit at least.
func (t *track) restarts(limit time.Duration) bool {
	return t.returns.count >= minReturns && t.seen.Sub(t.returns.last) < max(limit, defaultLimit)
}

// ownedFor returns how long the owner has had the partition without progress.
func (t *track) ownedFor() time.Duration { return t.seen.Sub(later(t.ownedAt, t.moved)) }

// inheritedStall reports whether most of the standstill was under a former owner, such as a member that was evicted.
func (t *track) inheritedStall() bool { return t.former != t.owner && t.formerFor > t.ownedFor() }

// mark makes the marks cover the waiting messages [head, end).
func (t *track) mark(head, end int64, now time.Time) {
	t.marks = slices.DeleteFunc(t.marks, func(m mark) bool { return m.end <= head || m.begin >= end })
	if n := len(t.marks); n > 0 {
		t.marks[n-1].end = min(t.marks[n-1].end, end)
		head = t.marks[n-1].end
	}
	if head < end {
		t.marks = append(t.marks, mark{head, end, now, now})
	}
	if len(t.marks) <= maxMarks {
		return
	}
	span := func(i int) time.Duration { return t.marks[i+1].last.Sub(t.marks[i].first) }
	closest := 0
	for i := range len(t.marks) - 1 {
		if span(i) < span(closest) {
			closest = i
		}
	}
	t.marks[closest].end, t.marks[closest].last = t.marks[closest+1].end, t.marks[closest+1].last
	t.marks = slices.Delete(t.marks, closest+1, closest+2)
}

func (t *track) sample() sample { return sample{t.seen, t.age, t.waiting} }

func (t *track) hasMoved() bool { return t.moved.After(t.began) }

// falling reports whether the age has fallen by more than the marks' imprecision explains.
func (t *track) falling() bool { return t.age < t.older.age-t.seen.Sub(t.older.at)/10 }

// draining reports whether the backlog shrinks fast enough to end within drainTime. Messages that came in one burst
// all have the same age, so that age rises until the last of them is gone.
func (t *track) draining() bool {
	gone := float64(t.older.waiting - t.waiting)
	return gone > 0 && gone*drainTime.Seconds() >= float64(t.waiting)*t.seen.Sub(t.older.at).Seconds()
}

// oldestStays reports whether the age has risen with the clock, so that the oldest message is still the same.
func (t *track) oldestStays() bool { return t.age-t.older.age >= t.seen.Sub(t.older.at)*9/10 }
