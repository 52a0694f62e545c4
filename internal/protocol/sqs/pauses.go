package sqs

import (
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/clock"
)

// pauses tracks one-minute cooldowns by key, on this node only. It is safe for concurrent use.
type pauses struct {
	clock clock.Clock
	mu    sync.Mutex
	until map[string]time.Duration
}

func newPauses(c clock.Clock) *pauses { return &pauses{clock: c, until: map[string]time.Duration{}} }

// begin starts a key's cooldown. It returns false if one is still running.
func (p *pauses) begin(key string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.clock.Mono() < p.until[key] {
		return false
	}
	p.note(key)
	return true
}

// lasts reports whether a key's cooldown is running.
func (p *pauses) lasts(key string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.clock.Mono() < p.until[key]
}

// add starts a key's cooldown unconditionally.
func (p *pauses) add(key string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.note(key)
}

func (p *pauses) note(key string) {
	now := p.clock.Mono()
	if len(p.until) >= maxPaused {
		for k, until := range p.until {
			if until <= now {
				delete(p.until, k)
			}
		}
	}
	if len(p.until) < maxPaused { // otherwise the cooldown is skipped
		p.until[key] = now + pause*time.Second
	}
}
