package keylocks

import "slices"

// table has the queues of the keys that are locked at one node. Locks.mu guards it.
type table map[Key]queue

// queue is the lock of one key. If holders is 0, waiting is empty.
type queue struct {
	holders   int
	exclusive bool
	waiting   []waiter
}

type waiter struct {
	request   *request
	exclusive bool
}

// request is a set of keys that may have to wait.
type request struct {
	exclusive, shared []Key
	// missing counts the keys that are not granted yet. granted is called when it falls to 0, with Locks.mu held.
	missing int
	granted func()
}

func (q *queue) admits(exclusive bool) bool { return q.holders == 0 || !q.exclusive && !exclusive }

// free reports whether keys could be taken without a wait.
func (t table) free(keys []Key, exclusive bool) bool {
	for _, key := range keys {
		if q := t[key]; len(q.waiting) > 0 || !q.admits(exclusive) {
			return false
		}
	}
	return true
}

// take takes keys that are free.
func (t table) take(keys []Key, exclusive bool) {
	for _, key := range keys {
		t[key] = queue{holders: t[key].holders + 1, exclusive: exclusive}
	}
}

// enqueue takes the free keys of a request, and queues it for the others.
func (t table) enqueue(r *request) {
	t.join(r, r.exclusive, true)
	t.join(r, r.shared, false)
	if r.missing == 0 {
		r.granted()
	}
}

func (t table) join(r *request, keys []Key, exclusive bool) {
	for _, key := range keys {
		q := t[key]
		if len(q.waiting) == 0 && q.admits(exclusive) {
			q.holders, q.exclusive = q.holders+1, exclusive
		} else {
			q.waiting = append(q.waiting, waiter{r, exclusive})
			r.missing++
		}
		t[key] = q
	}
}

// release releases keys that are held.
func (t table) release(keys []Key) {
	for _, key := range keys {
		q := t[key]
		q.holders--
		t.admit(key, q)
	}
}

// shorten gives up the exclusive keys of a request but for the last keep, whether they are held or awaited.
func (t table) shorten(r *request, keep int) {
	n := max(len(r.exclusive)-keep, 0)
	keys, waited := r.exclusive[:n], r.missing > 0
	r.exclusive = r.exclusive[n:]
	if !waited {
		t.release(keys)
		return
	}
	for _, key := range keys {
		q := t[key]
		if i := slices.IndexFunc(q.waiting, func(w waiter) bool { return w.request == r }); i >= 0 {
			q.waiting = slices.Delete(q.waiting, i, i+1)
			r.missing--
		} else {
			q.holders--
		}
		t.admit(key, q)
	}
}

// admit stores a key's queue, after granting the key to the waiters that can have it.
func (t table) admit(key Key, q queue) {
	for ; len(q.waiting) > 0 && q.admits(q.waiting[0].exclusive); q.waiting = q.waiting[1:] {
		next := q.waiting[0]
		q.holders, q.exclusive = q.holders+1, next.exclusive
		next.request.missing--
		if next.request.missing == 0 {
			next.request.granted()
		}
	}
	if q.holders == 0 {
		delete(t, key)
	} else {
		t[key] = q
	}
}
