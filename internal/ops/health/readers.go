package health

import (
	"fmt"
	"slices"
	"strconv"
	"time"
)

// backlog is a reader's state in a partition in which it is behind.
type backlog struct {
	reader Reader
	track  *track
	// waited is what has reached the limit: the oldest message's age, or else the time without progress.
	waited time.Duration
	cause  Cause
	// poison is set if the cause is Failing, and the queue has counted that message's failures.
	poison *retry
	// awaitsTurn is set if the partition's owner is working through a backlog in another partition.
	awaitsTurn bool
}

// totals are the figures of all of a reader's partitions.
type totals struct{ waiting, inFlight, uncommitted, skipped int64 }

func (j *judge) readers(all []Reader) {
	stuck := map[Object]bool{}
	for i := range j.found {
		if j.found[i].Code == QueryStuck {
			stuck[j.found[i].Object] = true
		}
	}
	for len(all) > 0 {
		o, n := all[0].Object, 1
		for n < len(all) && all[n].Object == o {
			n++
		}
		behind, sum := j.backlogs(all[:n])
		var worst *backlog
		if len(behind) > 0 {
			worst = worstOf(behind, j.limit(o), j.now)
		}
		switch s := j.failing(all[:n], worst != nil && worst.cause == Hung); {
		case s != nil && (worst == nil || rankOf(Failing) <= rankOf(worst.cause)):
			j.readerFails(o, s, sum, worst)
		case worst != nil && !stuck[o]:
			j.readerBehind(worst, sum)
		}
		if sum.skipped > 0 {
			text := fmt.Sprintf("%s has started at the end, so %d older records in its lag are not due", o.title(), sum.skipped)
			j.condition(&Condition{Code: RecordsSkipped, Object: o, Message: text, Amount: sum.skipped})
		}
		all = all[n:]
	}
}

// backlogs adds one reader's partitions to the history, and returns those in which it is behind.
func (j *judge) backlogs(parts []Reader) (behind []backlog, sum totals) {
	o := parts[0].Object
	hasCommits := slices.ContainsFunc(parts, func(r Reader) bool { return !r.NoCommit })
	var working []string // the members that have recently committed within a backlog
	for _, r := range parts {
		sum.waiting, sum.inFlight = sum.waiting+r.Waiting, sum.inFlight+r.InFlight
		if r.NoCommit && r.Waiting > 0 {
			sum.uncommitted++
		}
		if hasCommits && r.Found > 0 { // all commits lay beyond what the group found, so it has started at the end
			sum.skipped += r.Found
			r.Passed, r.Waiting, r.Age = r.Passed+r.Found, r.Waiting-r.Found, r.AgeAfterFound
			if r.Age == 0 && r.AgeError == "" {
				r.Waiting = 0
			}
		}
		if r.Waiting+r.InFlight == 0 || j.exempt(o, r.Use) {
			delete(j.history.readers, r.key())
			continue
		}
		t, limit := j.history.follow(&r, min(j.rules.limit(o), defaultLimit), j.now), j.limit(o)+r.Batching
		r.PendingFor = max(r.PendingFor, t.bypassedFor())
		if b, is := j.backlog(&r, t, limit); is {
			behind = append(behind, b)
		}
		if r.Commits && r.Sink == "" && t.hasMoved() && j.now.Sub(t.moved) < limit/2 && t.age >= limit/2 {
			working = append(working, r.Member)
		}
	}
	for i := range behind {
		behind[i].awaitsTurn = slices.Contains(working, behind[i].reader.Member)
	}
	return behind, sum
}

// backlog returns a partition's state, and whether the reader is behind in it. A message that keeps failing counts
// although it is nearly always in flight. As in failing, half of the limit is enough to explain a standstill.
func (j *judge) backlog(r *Reader, t *track, limit time.Duration) (backlog, bool) {
	waited, is := j.waited(r, t, limit)
	needed, cause := limit, Failing
	if is {
		cause = j.causeOf(r, t, limit)
	} else {
		waited = 0
	}
	if cause == Hung || cause == NotKnown {
		needed /= 2
	}
	if x := t.poison(r, needed); x != nil && rankOf(Failing) <= rankOf(cause) {
		return backlog{reader: *r, track: t, waited: max(waited, j.now.Sub(x.first)), cause: Failing, poison: x}, true
	}
	return backlog{reader: *r, track: t, waited: waited, cause: cause}, is
}

// waited returns backlog.waited, and whether the reader is behind. A Kafka group's standstill does not count by itself,
// because its consumers may read young records and rarely commit. A Redis group moves with each read.
func (j *judge) waited(r *Reader, t *track, limit time.Duration) (time.Duration, bool) {
	switch still := j.now.Sub(t.moved); {
	case r.Waiting > 0 && t.age >= limit:
		return max(t.age, r.PendingFor), true
	case r.PendingFor > 0 && r.PendingFor >= limit:
		return r.PendingFor, true
	default:
		return still, (r.Object.Kind != Group || r.Object.Stream != "") && still >= limit
	}
}

func (j *judge) causeOf(r *Reader, t *track, limit time.Duration) Cause {
	holdsLease := r.InFlight > 0 && r.Object.Kind != Group // a Redis group's pending entries outlive their consumer
	// The oldest message reaches the limit a little before the standstill does, since it arrived before the last commit.
	still := j.now.Sub(t.moved)
	stands := still > 0 && still >= min(limit, r.Batching+(t.age-r.Batching)*3/4)
	switch {
	case r.Blocked && (t.age >= limit || r.InFlight == 0): // a young transaction does not explain an old lease
		return OpenTransaction
	case r.Consumers == 0 && !holdsLease && !t.restarts(limit) && j.now.Sub(t.polled) >= max(limit, sampleGap):
		return NoConsumer
	case t.leaseLoops(limit):
		return Failing
	case r.PendingFor > 0 && r.PendingFor >= limit:
		return Hung
	case !t.seen.After(t.began) || t.seen.Sub(t.began) < min(sampleGap, limit):
		return NotKnown
	case !t.hasMoved() || stands:
		return Hung
	case t.falling() || t.draining():
		return CatchingUp
	case r.Grouped && t.oldestStays():
		return Hung
	}
	return TooSlow
}

// worstOf returns the partition that decides a reader's cause. While the reader works through one backlog, another
// may wait for its turn for one limit. If it waits longer for the same consumer, that consumer is slow and not hung.
func worstOf(behind []backlog, limit time.Duration, now time.Time) *backlog {
	if slices.ContainsFunc(behind, func(b backlog) bool { return b.track.hasMoved() }) {
		behind = slices.DeleteFunc(behind, func(b backlog) bool {
			return b.cause == Hung && b.reader.PendingFor == 0 && !b.track.hasMoved() && now.Sub(b.track.began) < limit
		})
	}
	for i := range behind {
		if b := &behind[i]; b.cause == Hung && b.awaitsTurn {
			b.cause = TooSlow
		}
	}
	worst := &behind[0]
	for i := range behind {
		if b := &behind[i]; rankOf(b.cause) < rankOf(worst.cause) || b.cause == worst.cause && b.waited > worst.waited {
			worst = b
		}
	}
	return worst
}

func (j *judge) readerBehind(b *backlog, sum totals) {
	o := b.reader.Object
	c := Condition{
		Code:     ReaderBehind,
		Object:   o,
		Message:  b.describe(sum),
		Cause:    b.cause,
		Evidence: b.evidence(sum, j.now),
		Amount:   int64(b.waited),
	}
	f := j.add(&c, j.now.Add(-b.waited))
	if (b.cause == Hung || b.cause == Failing && b.poison == nil) && !b.track.leasedAt.IsZero() {
		f.Lease = &Lease{b.reader.Partition, b.track.lease}
	}
	switch {
	case b.cause == Failing:
		f.advise(poisonRemedy)
	case b.standsAtCommit() && b.cause == Hung:
		r, group := &b.reader, shellWord(o.Name)
		f.advise(recordRemedy, "GROUP", group)
		f.RedactedRemedy = f.Remedy
		f.advise(recordRemedy, "GROUP", group, "TOPIC", shellWord(r.Topic), "PARTITION", fmt.Sprint(r.Partition), "OFFSET", fmt.Sprint(r.Passed))
	case b.cause == Hung && o.Stream != "" && b.reader.PendingFor > 0:
		f.advise(pendingRemedy)
	}
	if awaited := o.Kind == Group && slices.Contains(j.Checks, f.Check); (b.cause == CatchingUp || b.reader.Sink != "") && !awaited {
		j.lower(f)
	}
}

// standsAtCommit reports whether a consumer group does not get past its committed offset.
func (b *backlog) standsAtCommit() bool {
	r := &b.reader
	return r.Commits && !r.NoCommit && r.Sink == "" && (b.cause == Hung || b.cause == NoConsumer)
}

func (b *backlog) describe(sum totals) string {
	r, title := &b.reader, b.reader.Object.title()
	switch {
	case b.poison != nil:
		return fmt.Sprintf("%s has not finished a message for %s, which has failed %d times", title, span(b.waited), b.poison.count)
	case b.cause == Failing:
		return fmt.Sprintf("%s has not finished a message for %s, during %d redeliveries", title, span(r.PendingFor), b.track.loop.count)
	case r.PendingFor > 0 && b.waited == r.PendingFor && r.Object.Kind != Group:
		return fmt.Sprintf("%s has had a message in flight for %s, while others were finished", title, span(b.waited))
	case r.PendingFor > 0 && b.waited == r.PendingFor:
		return fmt.Sprintf("%s has left an entry unacknowledged for %s (pending %d)", title, span(b.waited), sum.inFlight)
	case r.Waiting == 0 || b.waited != b.track.age:
		return fmt.Sprintf("%s has made no progress for %s (backlog %d)", title, span(b.waited), sum.waiting+sum.inFlight)
	case sum.uncommitted > 0:
		return fmt.Sprintf("%s is %s behind (lag %d) with no commit in %d of its partitions", title, span(b.waited), sum.waiting, sum.uncommitted)
	}
	return fmt.Sprintf("%s is %s behind (lag %d)", title, span(b.waited), sum.waiting)
}

func (b *backlog) evidence(sum totals, now time.Time) []Fact {
	r, t := &b.reader, b.track
	facts := make([]Fact, 0, 4)
	add := func(name, value, topic string) {
		if value != "" {
			facts = append(facts, Fact{Name: name, Value: value, Topic: topic})
		}
	}
	add("waiting", strconv.FormatInt(sum.waiting, 10), "")
	if sum.inFlight > 0 {
		add("in flight", strconv.FormatInt(sum.inFlight, 10), "")
	}
	if r.Consumers == 0 && b.cause != NoConsumer && !r.Commits && !t.polled.IsZero() { // clients that poll are not counted
		add("last read", span(max(now.Sub(t.polled), 0))+" ago", "")
	} else {
		add("consumers", strconv.FormatInt(r.Consumers, 10), "")
	}
	if t.hasMoved() {
		add("last progress", span(now.Sub(t.moved))+" ago", "")
	} else if now.Sub(t.began) >= sampleGap {
		add("last progress", "over "+span(now.Sub(t.began))+" ago", "")
	}
	facts = append(facts, r.partitionFact()...)
	if b.standsAtCommit() {
		add("offset", strconv.FormatInt(r.Passed, 10), r.Topic)
	}
	if n := t.returns.count; n >= minReturns {
		add("restarts without a commit", strconv.FormatInt(n, 10), "")
	}
	if b.poison != nil {
		facts = append(facts, b.poison.facts(r)...)
	} else if b.cause == Failing {
		add("offset", strconv.FormatInt(t.lease, 10), r.Topic)
		add("redeliveries", strconv.FormatInt(t.loop.count, 10), "")
	}
	if t.inheritedStall() {
		add("stalled at client", t.former, "")
		add("reassigned to", r.Client, "")
	} else {
		add("client", r.Client, "")
	}
	if r.Subscription != "" {
		facts = append(facts, Fact{Name: "client", Value: r.Subscription, Connection: true})
	}
	add("position of connector", r.Sink, "")
	add("transactional id", r.Transaction, r.Topic)
	add("read error", r.AgeError, r.Topic)
	return facts
}

// partitionFact names the partition. It is empty for a declared queue.
func (r *Reader) partitionFact() []Fact {
	if r.Topic == "" {
		return nil
	}
	return []Fact{{Name: "partition", Value: r.Topic + "/" + strconv.Itoa(int(r.Partition)), Topic: r.Topic}}
}
