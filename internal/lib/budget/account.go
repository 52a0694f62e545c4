package budget

import "sync/atomic"

// Account tracks the memory that one client holds in one pool. It is safe for concurrent use.
//
// Invariant: pool.used = Σ pooled(account.held).
type Account struct {
	client *Client
	pool   *pool
	held   atomic.Int64 // bytes of all reservations; negative once closed

	waits   atomic.Int32 // len(waiters)
	waiters []*waiter    // guarded by pool.mu
	passed  bool         // the account has bypassed the wait queue (modest.go); guarded by pool.mu

	stall stallState
	gone  func() bool // see CloseIfGone
}

// CloseIfGone makes every wait for memory on this account call gone once per goneInterval, on
// the waiting goroutine, and close the client if gone returns true. It detects a disconnect on
// a connection that no goroutine reads during the wait. Call it before the first reservation.
func (a *Account) CloseIfGone(gone func() bool) { a.gone = gone }

// closed is the value of Account.held after Close. It is so low that later changes leave it
// negative.
const closed = -1 << 62

// pooled returns how many of an account's bytes count against the pool.
func pooled(held int64) int64 { return max(held-Allowance, 0) }

// NewReservation returns an empty reservation.
func (a *Account) NewReservation() Reservation { return Reservation{account: a} }

// Scarce reports whether the pool is more than half full or has waiters. Callers should then
// release buffers that they keep only for speed.
func (a *Account) Scarce() bool {
	p := a.pool
	return p.waiting.Load() > 0 || p.used.Load() > p.limit.Load()/2
}

// Closed reports whether the client was closed.
func (a *Account) Closed() bool { return a.held.Load() < 0 }

// try adds n bytes if they fit the allowance, or if the pool has room for them and no waiters.
func (a *Account) try(n int64) bool {
	for {
		held := a.held.Load()
		if held < 0 {
			return false
		}
		more := pooled(held+n) - pooled(held)
		if more == 0 {
			if a.held.CompareAndSwap(held, held+n) {
				return true
			}
			continue
		}
		if !a.pool.take(more) {
			return false
		}
		if a.held.CompareAndSwap(held, held+n) {
			a.pool.watch(a)
			return true
		}
		a.pool.used.Add(-more)
		a.pool.wake(nil)
	}
}

// add changes the account by n bytes regardless of the limit, and returns the pool's change.
func (a *Account) add(n int64) int64 {
	held := a.held.Add(n)
	change := pooled(held) - pooled(held-n)
	if change != 0 {
		a.pool.used.Add(change)
	}
	return change
}

// adjust is add for callers that do not hold the pool's lock.
func (a *Account) adjust(n int64) {
	switch change := a.add(n); {
	case change > 0:
		a.pool.watch(a)
	case change < 0, n < 0 && a.waits.Load() > 0:
		a.pool.wake(a)
	}
}

func (a *Account) close() {
	n := pooled(a.held.Swap(closed))
	if n > 0 {
		a.pool.used.Add(-n)
	}
	if n > 0 || a.waits.Load() > 0 {
		a.pool.wake(a)
	}
}

// Reservation is the memory of one request or answer. Its methods take the total size that it
// should have, in bytes. It belongs to one goroutine at a time, and must not be copied while
// it holds memory.
type Reservation struct {
	account *Account
	size    int
}

// Size returns the reserved bytes.
func (r *Reservation) Size() int { return r.size }

// Try grows the reservation to at least size without waiting, and reports whether it could.
func (r *Reservation) Try(size int) bool {
	if size <= r.size {
		return true
	}
	if !r.account.try(int64(size - r.size)) {
		return false
	}
	r.size = size
	return true
}

// Await grows the reservation to at least size, waiting if necessary. The client's other
// reservations in this pool must not depend on the waiting goroutine for their release, or the
// wait could deadlock. The only error is ErrClosed.
func (r *Reservation) Await(size int) error {
	if r.Try(size) {
		return nil
	}
	if r.account.client.nested && !r.account.Closed() {
		r.Resize(size)
		return nil
	}
	if err := r.account.pool.await(r.account, int64(r.size), int64(size-r.size)); err != nil {
		return err
	}
	r.size = size
	return nil
}

// Offer grows the reservation towards size by as much as can be spared now, and returns its
// new size. It is for memory that the caller can do without, such as a larger fetch.
func (r *Reservation) Offer(size int) int {
	if size <= r.size {
		return r.size
	}
	own := int(min(max(Allowance-r.account.held.Load(), 0), Allowance))
	if size-r.size <= own || !r.Try(min(size, r.size+own+r.account.pool.spare())) {
		r.Try(min(size, r.size+own))
	}
	return r.size
}

// Overdraw is like Try, for an answer that is already in memory: it may take the pool over its
// limit, up to a bound. If it returns false the caller must drop the answer.
func (r *Reservation) Overdraw(size int) bool {
	if r.Try(size) {
		return true
	}
	p := r.account.pool
	others, limit := p.used.Load()-pooled(int64(r.size)), p.limit.Load()
	if others > limit && others+int64(size) > overdrawFactor*limit && !p.overdrawModest(r.account, int64(size-r.size)) {
		return false
	}
	r.Resize(size)
	return true
}

// Resize sets the size regardless of the limit. It is for shrinking, and for memory that
// exists already and cannot be dropped.
func (r *Reservation) Resize(size int) {
	if size != r.size {
		r.account.adjust(int64(size - r.size))
		r.size = size
	}
}

// Release empties the reservation, which may be used again. It accepts the zero value.
func (r *Reservation) Release() { r.Resize(0) }

// Move transfers n of the reserved bytes to another reservation of the same account, or to
// a zero value.
func (r *Reservation) Move(to *Reservation, n int) {
	r.size -= n
	to.account, to.size = r.account, to.size+n
}
