package shard

import (
	"math"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// Due classifies what is about to expire, by the harm that a wrong clock would do.
type Due uint8

// The classes, in ascending order of harm.
const (
	NothingDue Due = iota
	// ShortTTLDue may expire even in the minutes after a large step of log time.
	ShortTTLDue
	// RetentionDue must wait until those minutes are over.
	RetentionDue
)

// DueByDate classifies an expiry date whose TTL is unknown; has is false if there is none. A date
// that passed long ago is taken for a long TTL that a wrong clock has cut short.
func DueByDate(now, date record.LogTime, has bool) Due {
	switch {
	case !has || date > now:
		return NothingDue
	case now-date <= replica.ShortTTL:
		return ShortTTLDue
	}
	return RetentionDue
}

// due returns the most harmful class of what an entry without Hold would expire.
func (s *Shard) due(now record.LogTime) (due Due) {
	if at, ok := s.topics.NextDeadline(); ok && at <= now || s.producers.ExpiryDue(now) {
		return RetentionDue
	}
	for _, c := range s.components {
		due = max(due, c.Due(now))
	}
	return due
}

// OnlyShortTTLsDue implements replica.HoldLifter.
func (s *Shard) OnlyShortTTLsDue(now record.LogTime) bool { return s.due(now) == ShortTTLDue }

// HeldTTL returns the shortest TTL, in ms, that the leader must not let expire after the given
// entry. Replicas differ in it, so it must not affect the logged state. It runs on the loop.
func (s *Shard) HeldTTL(e *replica.Entry) int64 {
	hold := replica.NoHold
	if g := s.Group(); g != nil {
		hold = g.Hold()
	}
	switch {
	case hold == replica.NoHold && !e.Hold:
		return math.MaxInt64
	case hold == replica.LiftableHold && s.due(e.Now) != RetentionDue, hold <= replica.StepHold && e.ShortTTLs:
		return replica.ShortTTL + 1
	}
	return 0
}

// TimeOffset returns Entry.Offset of the last entry. It runs on the loop.
func (s *Shard) TimeOffset() record.LogTime {
	if g := s.Group(); g != nil {
		return g.TimeOffset()
	}
	return 0
}

// rewindTime adjusts all stored times to an entry that sets log time back.
func (s *Shard) rewindTime(e *replica.Entry) {
	s.topics.RewindTime(e.Now, &s.fx)
	s.producers.RewindTime(e.Now)
	s.tiers.RewindTime(e.Now)
	for _, c := range s.components {
		c.RewindTime(e)
	}
}
