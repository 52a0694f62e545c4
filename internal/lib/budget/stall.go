package budget

import (
	"slices"
	"sync/atomic"
	"time"
)

// Stalls are found by sampling. While any account holds pool memory, a sweep runs every
// sweepInterval. If the server is waiting for an account's client, the sweep adds the interval
// to that account's stall time. Time spent on the server's own work is never added, and neither
// is time in which the server was too busy to sweep.

// stallState is the part of an account that detects stalls.
type stallState struct {
	transfers, parked atomic.Int32  // see BeginTransfer and Park
	moved             atomic.Int64  // bytes transferred since the last progress
	watched           atomic.Bool   // the account is in pool.holders
	stalled           time.Duration // time since the last progress; guarded by pool.mu
	// s.silent is the time since the client last transferred leastProgress bytes, and s.heard
	// is the value that s.moved had then. Both are guarded by pool.mu.
	silent time.Duration
	heard  int64
	// stuck is the time for which the account has waited for the server without transferring
	// anything. It is guarded by pool.mu.
	stuck time.Duration
}

// restart resets the stall timers after the client has made progress. The caller holds pool.mu.
func (s *stallState) restart() {
	s.moved.Store(0)
	s.stalled, s.silent, s.heard, s.stuck = 0, 0, 0, 0
}

// sample counts one sweepInterval for an account that holds the given bytes. The caller holds
// pool.mu.
func (s *stallState) sample(held int64, contended bool) {
	moved, transfers, parked := s.moved.Load(), s.transfers.Load() > 0, s.parked.Load() > 0
	if moved >= held/progressDivisor {
		s.restart()
		return
	}
	s.stuck += sweepInterval
	if transfers || parked {
		s.stuck = 0
	}
	if transfers || contended && parked {
		s.stalled += sweepInterval
	}
	if moved-s.heard >= leastProgress {
		s.silent, s.heard = 0, moved
	} else if transfers || parked {
		s.silent += sweepInterval
	}
}

// awaitsClient reports whether the server is waiting for the client.
func (s *stallState) awaitsClient() bool { return s.transfers.Load() > 0 || s.parked.Load() > 0 }

// BeginTransfer notes that the server waits for the client to send or to accept bytes.
// EndTransfer must follow. Pairs may overlap.
func (a *Account) BeginTransfer() { a.stall.transfers.Add(1) }

// EndTransfer ends a transfer, which moved n bytes.
func (a *Account) EndTransfer(n int) {
	a.stall.transfers.Add(-1)
	a.Moved(n)
}

// Moved notes that n bytes were transferred.
func (a *Account) Moved(n int) { a.stall.moved.Add(int64(n)) }

// Park records that the client itself decides how long it keeps its memory, as in a long poll
// or an open transaction. Parked time counts as a stall only while other clients wait for
// memory. Unpark must follow.
func (a *Account) Park() { a.stall.parked.Add(1) }

// Unpark undoes Park. n is the number of bytes that the client sent while it was parked.
func (a *Account) Unpark(n int) {
	a.stall.parked.Add(-1)
	a.Moved(n)
}

// watch makes sweeps include an account that has taken pool memory.
func (p *pool) watch(a *Account) {
	if !a.stall.watched.Load() {
		p.mu.Lock()
		p.watchLocked(a)
		p.mu.Unlock()
	}
}

func (p *pool) watchLocked(a *Account) {
	if a.stall.watched.Swap(true) {
		return
	}
	a.stall.restart()
	p.holders = append(p.holders, a)
	if !p.sweeping {
		p.sweeping = true
		time.AfterFunc(sweepInterval, p.sweep)
	}
}

// sweep disconnects stalled clients, and forgets the accounts that hold no pool memory.
func (p *pool) sweep() {
	p.mu.Lock()
	defer p.mu.Unlock()
	contended := p.waiting.Load() > 0 || p.used.Load() > p.limit.Load() && (len(p.holders) > 1 || p.other.oversizeWaiters.Load() > 0)
	patience := stallTime
	if contended {
		clients := max(int(p.waiting.Load())+len(p.holders), fewClients)
		patience = max(contendedStallTime*fewClients/time.Duration(clients), minStallTime)
	}
	urgent := p.modestHeldUpLocked()
	p.holders = slices.DeleteFunc(p.holders, func(a *Account) bool {
		s := &a.stall
		s.watched.Store(false) // clear it before reading a.held, so that a concurrent call of watch is not lost
		held := a.held.Load()
		if pooled(held) == 0 {
			a.passed = false
			return true
		}
		s.sample(held, contended)
		if s.awaitsClient() && (s.stalled > patience || urgent && s.silent > minStallTime) {
			p.disconnects++
			go p.disconnect(a.client, held)
			return true
		}
		s.watched.Store(true)
		return false
	})
	p.sweeping = len(p.holders) > 0
	if p.sweeping {
		time.AfterFunc(sweepInterval, p.sweep)
	}
	p.admitOtherLocked()
}

func (p *pool) disconnect(c *Client, held int64) {
	p.log.Info("disconnecting a client that stalls while it holds memory", "client", c.name, "bytes", held)
	c.Close()
	c.disconnect()
}
