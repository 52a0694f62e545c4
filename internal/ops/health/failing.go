package health

import (
	"fmt"
	"strconv"
	"time"
)

// streak is the history of a queue's failures since its latest acknowledgement. It is no part of a track, because
// workers that reject everything leave no backlog.
type streak struct {
	// seen and tally are from the latest observation.
	seen time.Time
	tally
	// The failures happened after first, and up to last. redelivered of them were followed by a redelivery.
	failures, redelivered int64
	first, last           time.Time
	// dropped of the failures have deleted their message.
	dropped int64
}

// tally has the counters of all of a reader's partitions.
type tally struct {
	outcomes                 Outcomes
	deliveries, redeliveries int64
}

// failing adds a reader's outcomes to the history. It returns their streak if only failures were seen for the limit.
// Half of it is enough to explain a standstill, whose first failure shows only when the first lease has ended.
func (j *judge) failing(parts []Reader, stands bool) *streak {
	var sum Outcomes
	var deliveries, redeliveries int64
	for i := range parts {
		p := &parts[i].Outcomes
		sum.Acknowledged, sum.Rejected, sum.Expired = sum.Acknowledged+p.Acknowledged, sum.Rejected+p.Rejected, sum.Expired+p.Expired
		sum.Dropped, sum.Retrying = sum.Dropped+p.Dropped, max(sum.Retrying, p.Retrying)
		deliveries, redeliveries = deliveries+parts[i].Deliveries, redeliveries+parts[i].Redeliveries
	}
	o := parts[0].Object
	s, counts := j.history.streaks[o], tally{sum, deliveries, redeliveries}
	if s == nil && sum.Rejected+sum.Expired+redeliveries == 0 || j.exempt(o, parts[0].Use) {
		return nil
	}
	if s == nil {
		s = &streak{seen: j.now, tally: counts}
		j.history.streaks[o] = s
	}
	if j.now.After(s.seen) {
		s.observe(counts, j.rules.limit(o), j.now)
	}
	needed := j.limit(o)
	if stands {
		needed /= 2
	}
	if !s.lasted(needed) {
		return nil
	}
	return s
}

func (s *streak) lasted(d time.Duration) bool {
	return s.failures >= minFailures && s.last.Sub(s.first) >= d
}

// observe extends or ends the streak. A pause does not end it while the messages wait for their next attempt.
func (s *streak) observe(counts tally, limit time.Duration, now time.Time) {
	o, again := counts.outcomes, max(counts.redeliveries-s.redeliveries, 0)
	failed := o.Rejected - s.outcomes.Rejected + again
	if counts.deliveries > s.deliveries { // otherwise no worker has seen the expired messages
		failed += o.Expired - s.outcomes.Expired
	}
	pause := max(limit, 2*Interval)
	if o.Retrying > 0 {
		pause = max(pause, LossTime)
	}
	switch {
	case o.Acknowledged != s.outcomes.Acknowledged, failed < 0, failed == 0 && now.Sub(s.last) >= pause:
		s.failures = 0
	case failed > 0:
		if s.failures == 0 {
			s.first, s.redelivered, s.dropped = s.seen, 0, 0
		}
		s.failures, s.redelivered, s.last = s.failures+failed, s.redelivered+again, now
		s.dropped += max(o.Dropped-s.outcomes.Dropped, 0)
	}
	s.seen, s.tally = now, counts
}

// readerFails adds the finding of a streak. worst is nil if the reader is behind in no partition.
func (j *judge) readerFails(o Object, s *streak, sum totals, worst *backlog) {
	lasted := j.now.Sub(s.first)
	facts := []Fact{{Name: "waiting", Value: strconv.FormatInt(sum.waiting, 10)}}
	count := func(name string, n int64) {
		if n > 0 {
			facts = append(facts, Fact{Name: name, Value: strconv.FormatInt(n, 10)})
		}
	}
	count("in flight", sum.inFlight)
	count("in retry queues", s.outcomes.Retrying)
	count("redeliveries", s.redelivered)
	count("dropped", s.dropped)
	if worst != nil && worst.poison != nil {
		facts = append(append(facts, worst.reader.partitionFact()...), worst.poison.facts(&worst.reader)...)
	}
	text := fmt.Sprintf("%s has had %d failed deliveries and no acknowledgement for %s", o.title(), s.failures, span(lasted))
	if s.dropped > 0 {
		text += fmt.Sprintf(" (%d dropped)", s.dropped)
	}
	j.add(&Condition{
		Code: ReaderBehind, Object: o, Cause: Failing, Amount: int64(lasted), Message: text,
		Evidence: append(facts, Fact{Name: "last failure", Value: j.ago(s.last)}),
	}, s.first)
}
