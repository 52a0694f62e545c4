package redisgroups

import (
	"cmp"
	"errors"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/broker/guard"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/store"
)

// Delivery is a consumer's request for the next entries of a group.
type Delivery struct {
	Consumer string
	// Most is the maximum number of entries to deliver; at least 1.
	Most int
	// Settled means that the entries need no acknowledgement (NOACK).
	Settled bool
	// Guard is checked after the entries are read and before the consumer takes them, on the
	// caller's goroutine. It may be nil.
	Guard *guard.Guard
	// Each is called, before Deliver returns, for each entry that the consumer may get, and
	// must copy it. It returns false if no more are wanted.
	Each func(id record.EntryID, r *record.Record) bool
	// Done receives the subset of those entries that the consumer got, possibly empty, once
	// that is committed. It is called once, on any goroutine, and must not block. After
	// redisstream.ErrMoved the caller asks again. Other errors: redisstream.ErrUnknown,
	// redisstream.ErrTooMany, redisstream.ErrName, the refusal of Guard, and errors of reading and proposing.
	Done func(redisstream.Taken, error)
}

// distributor hands out the entries after a group's position to this node's consumers, one after
// the other.
type distributor struct {
	mu     sync.Mutex
	result shard.Result
	// next is the position that the group will have once the deliveries in flight are
	// committed.
	next redisstream.Position
	// entrySize is the approximate size of an entry in the latest read, in bytes.
	entrySize int
	// slow is set while the holder of mu makes a read that may take long.
	slow atomic.Bool

	// The remaining fields are atomic: the shard's loop changes them and cannot wait for mu.
	inFlight atomic.Int32
	failed   atomic.Bool // a delivery failed, so the position in the field next is too far ahead
	// spare is how many more entries than requested a delivery proposes, in case consumers at
	// other nodes take some of them first.
	spare atomic.Int32
}

// Limits of a read for a delivery.
const (
	minReadBytes = 1 << 10 // bytes
	maxReadBytes = 1 << 20
	maxSpare     = 1 << 14 // entries
	// A read is slow if it needs the disk, more than maxQuickEntries entries, or a batch of more
	// than maxQuickBatch bytes.
	maxQuickEntries = 16
	maxQuickBatch   = 64 << 10
)

// errSlow ends a read of TryDeliver that would be slow.
var errSlow = errors.New("the entries cannot be read quickly")

// Deliver gives the next entries to a consumer. It may read the disk and wait for the bucket, and
// does not wait for the commit.
func (g *Group) Deliver(client shard.Client, d *Delivery) {
	for cold := g.tryDeliver(client, d); cold != nil; cold = g.tryDeliver(client, d) {
		if err := store.AwaitLoad(cold); err != nil {
			d.Done(redisstream.Taken{}, err)
			return
		}
	}
}

// tryDeliver is Deliver, except that it does nothing but return store.ErrCold if the first entry
// must be loaded from the bucket. The caller can then wait without the group's lock.
func (g *Group) tryDeliver(client shard.Client, d *Delivery) (cold error) {
	k := &g.distributor
	k.mu.Lock()
	defer k.mu.Unlock()
	return g.deliverLocked(client, d, false)
}

// TryDeliver is Deliver for a caller that must not block. It returns false if it would have to
// ask another node, read the disk, a large batch or many entries, or wait for another consumer that does. Nothing
// is delivered then: d.Done is not called, and the caller must discard the entries that d.Each
// has received.
func (g *Group) TryDeliver(client shard.Client, d *Delivery) bool {
	if g.Remote() {
		return false
	}
	k := &g.distributor
	for !k.mu.TryLock() { // Lock could still be waiting when the holder begins a slow read
		if k.slow.Load() {
			return false
		}
		runtime.Gosched()
	}
	defer k.mu.Unlock()
	return g.deliverLocked(client, d, true) == nil
}

// deliverLocked implements Deliver or, with quickOnly, TryDeliver. It returns errSlow or
// store.ErrCold if it has not called d.Done and will not.
func (g *Group) deliverLocked(client shard.Client, d *Delivery, quickOnly bool) error {
	k := &g.distributor
	idle := k.inFlight.Load() == 0 // read first, so that the position includes all deliveries
	at, err := g.currentPosition(d.Consumer)
	if at == nil {
		d.Done(redisstream.Taken{}, cmp.Or(err, redisstream.ErrUnknown))
		return nil
	}
	if k.failed.Swap(false) || idle || k.next.ID.Compare(at.ID) < 0 {
		k.next = *at
	}
	cmd := &redisstream.Read{In: g.in, Consumer: d.Consumer, After: k.next.ID, Most: min(d.Most, redisstream.MaxIDs), Settled: d.Settled}
	before, drained := k.next, g.drained.Load()
	switch err := g.read(cmd, d, quickOnly); {
	case errors.Is(err, errSlow), errors.Is(err, store.ErrCold):
		k.next = before
		return err
	case err != nil:
		k.failed.Store(true)
		d.Done(redisstream.Taken{}, err)
		return nil
	}
	if err := d.Guard.Check(); err != nil {
		k.next = before
		g.drained.Store(drained)
		g.waiters.wakeAll() // this consumer may have been woken in their place
		d.Done(redisstream.Taken{}, err)
		return nil
	}
	if !g.recordPoll(d.Consumer, len(cmd.Entries) > 0) {
		d.Done(redisstream.Taken{}, nil)
		return nil
	}
	k.inFlight.Add(1)
	g.component.x.Propose(client, g.part, nil, cmd, func(result any, err error) {
		t, _ := result.(redisstream.Taken)
		d.Done(t, g.finishDelivery(cmd, t, err))
	})
	return nil
}

// finishDelivery records the outcome of a delivery, and returns its error.
func (g *Group) finishDelivery(cmd *redisstream.Read, t redisstream.Taken, err error) error {
	k := &g.distributor
	defer k.inFlight.Add(-1)
	if err != nil {
		k.failed.Store(true)
		g.forgetPolls(cmd.Consumer)
		g.waiters.wakeAll() // the entries are available again
		return err
	}
	spare := int(k.spare.Load())
	k.spare.Store(int32(min(max(2*t.Skipped, spare*7/8), maxSpare)))
	if t.N == 0 && t.Skipped > 0 {
		return redisstream.ErrMoved
	}
	return nil
}

// read fills a command with the entries after distributor.next, and advances that position past
// the requested entries. With quickOnly it returns errSlow instead of making a slow read.
func (g *Group) read(cmd *redisstream.Read, d *Delivery, quickOnly bool) error {
	k := &g.distributor
	slowly := d.Most > maxQuickEntries || g.Remote()
	if slowly && quickOnly {
		return errSlow
	}
	k.allowSlow(slowly)
	defer k.allowSlow(false)
	log, err := g.part.Log()
	if err != nil {
		return err
	}
	limit, from := log.LastStable(), max(k.next.Next, log.LogStartOffset())
	n, want := 0, min(cmd.Most+int(k.spare.Load()), redisstream.MaxIDs)
	each := func(id record.EntryID, r *record.Record) error {
		if id.Compare(cmd.After) <= 0 { // the group's id was set beyond the end of the stream
			return nil
		}
		cmd.Note(id, r.Offset)
		n++
		if n <= cmd.Most {
			g.part.NoteDelivered(r, false)
			k.next.ID, k.next.Next = id, r.Offset+1
		}
		if !d.Each(id, r) || n == want {
			want = n
			return record.SkipRest
		}
		return nil
	}
	k.result.NoWait = !g.Remote() // only a local load can be awaited without the lock
	for from < limit && n < want {
		next, err := log.Entries(&k.result, from, limit, min((want-n)*k.entrySize+minReadBytes, maxReadBytes), each)
		slow := errors.Is(err, store.ErrOnDisk) || k.result.Oversize > 0
		if !slow {
			k.entrySize = k.result.Size / max(int(next-from), 1)
		}
		k.result.Release()
		switch {
		case slow && quickOnly:
			return errSlow
		case slow:
			k.allowSlow(true)
			next = from
		case errors.Is(err, topic.ErrOffsetOutOfRange) && log.LogStartOffset() > from:
			next = log.LogStartOffset()
		case n > 0 && (errors.Is(err, store.ErrCold) || errors.Is(err, shard.ErrMalformed)): // the consumer gets the entries so far
			want = n
		case err != nil:
			return err
		case next <= from:
			next = limit
		}
		from = next
	}
	if n > 0 {
		limit = k.next.Next
	}
	g.drained.Store(int64(limit))
	return nil
}

// allowSlow sets whether the next reads may use the disk and take large batches. k.mu is held.
func (k *distributor) allowSlow(allow bool) {
	k.slow.Store(allow)
	k.result.InMemory, k.result.MaxBatch = true, maxQuickBatch
	if allow {
		k.result.InMemory, k.result.MaxBatch = false, 0
	}
}
