package shard

import (
	"math"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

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
	case hold <= replica.StepHold && e.ShortTTLs:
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
