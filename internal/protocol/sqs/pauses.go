package sqs

import (
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/clock"
)

// pauses remembers on this node for a minute what was done. All methods may be called
// from any goroutine.
type pauses struct {
	clock clock.Clock
	mu    sync.Mutex
	until map[string]time.Duration
}

func newPauses(c clock.Clock) *pauses { return &pauses{clock: c, until: map[string]time.Duration{}} }

// begin reports whether a minute has passed since what has this key was done, which is
// done now.
func (p *pauses) begin(key string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.clock.Mono() < p.until[key] {
		return false
	}
	p.note(key)
	return true
}

// lasts reports whether the minute has not passed.
func (p *pauses) lasts(key string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.clock.Mono() < p.until[key]
}

// add has the minute begin.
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
	if len(p.until) < maxPaused { // else the pause is left out
		p.until[key] = now + pause*time.Second
	}
}
