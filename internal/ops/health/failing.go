package health

import (
	"fmt"
	"strconv"
	"time"
)

// streak is the history of a queue's failures since its latest acknowledgement. It is no part of a track, because
// workers that reject everything leave no backlog.
type streak struct {
	// seen, outcomes and deliveries are from the latest observation.
	seen       time.Time
	outcomes   Outcomes
	deliveries int64
	// The failures happened after first, and up to last.
	failures    int64
	first, last time.Time
}

// failing adds a reader's outcomes to the history. It returns their streak if only failures were seen for the limit.
func (j *judge) failing(parts []Reader) *streak {
	var sum Outcomes
	var deliveries int64
	for i := range parts {
		p := &parts[i].Outcomes
		sum = Outcomes{sum.Acknowledged + p.Acknowledged, sum.Rejected + p.Rejected, sum.Expired + p.Expired, max(sum.Retrying, p.Retrying)}
		deliveries += parts[i].Deliveries
	}
	o := parts[0].Object
	if sum.Rejected+sum.Expired == 0 || j.exempt(o, parts[0].Use) {
		return nil
	}
	s := j.history.streaks[o]
	if s == nil {
		s = &streak{seen: j.now, outcomes: sum, deliveries: deliveries}
		j.history.streaks[o] = s
	}
	if j.now.After(s.seen) {
		s.observe(sum, deliveries, j.rules.limit(o), j.now)
	}
	if s.failures < minFailures || s.last.Sub(s.first) < j.limit(o) {
		return nil
	}
	return s
}

// observe extends or ends the streak. A pause does not end it while the messages wait for their next attempt.
func (s *streak) observe(o Outcomes, deliveries int64, limit time.Duration, now time.Time) {
	failed := o.Rejected - s.outcomes.Rejected
	if deliveries > s.deliveries { // otherwise no worker has seen the expired messages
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
			s.first = s.seen
		}
		s.failures, s.last = s.failures+failed, now
	}
	s.seen, s.outcomes, s.deliveries = now, o, deliveries
}

func (j *judge) readerFails(o Object, s *streak, sum totals) {
	lasted := j.now.Sub(s.first)
	facts := []Fact{{Name: "waiting", Value: strconv.FormatInt(sum.waiting, 10)}}
	if n := s.outcomes.Retrying; n > 0 {
		facts = append(facts, Fact{Name: "in retry queues", Value: strconv.FormatInt(n, 10)})
	}
	j.add(&Condition{
		Code: ReaderBehind, Object: o, Cause: Failing, Amount: int64(lasted),
		Message:  fmt.Sprintf("%s has had %d failed deliveries and no acknowledgement for %s", o.title(), s.failures, span(lasted)),
		Evidence: append(facts, Fact{Name: "last failure", Value: j.ago(s.last)}),
	}, s.first)
}
