package job

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
)

// A source outside the task's home shard is foreign. This node may have no replica of it, or one that
// lags or goes away, so the task reads it through queries and never waits for one (ADR 53).

// foreignSource is the part of an Input that reads a foreign source.
type foreignSource struct {
	// bounds are the latest that this node has known.
	bounds shard.Bounds
	fetch  attempt
	// fetched and err are the outcome of the last fetch, of the offsets [from, limit), until load takes it.
	fetched     *shard.Fetched
	err         error
	from, limit record.Offset
}

// boundsOf returns the source's bounds, which stay as they were while the node knows none.
func (f *foreignSource) boundsOf(p *shard.Partition) shard.Bounds {
	if b, known := p.LastBounds(); known {
		f.bounds = b
	}
	return f.bounds
}

// loadForeign is load for a foreign source. It returns ErrNotYet until the batches have arrived.
func (in *Input) loadForeign(end record.Offset) error {
	f, r := in.foreign, in.runner
	fetched, err := f.fetched, f.err
	f.fetched, f.err = nil, nil
	if err != nil {
		return err
	}
	if fetched != nil && f.from == in.next {
		in.loadedTo = min(fetched.Next, f.limit)
		return in.keep(&fetched.Result, fetched.Aborted)
	}
	if f.fetch.begin(r) {
		f.from, f.limit = in.next, end
		in.partition.Fetch(in.next, end, readBytes, func(fetched *shard.Fetched, err error) {
			r.post(func() {
				f.fetch.end(r, err)
				f.fetched, f.err = fetched, err
			})
		})
	}
	return ErrNotYet
}

// freshBounds renews the bounds of a task's foreign sources: before the task is opened, and for each
// request to flush.
type freshBounds struct {
	attempt
	// renewed is the claim and the request to flush that the last renewal came after.
	renewed renewal
}

type renewal struct{ epoch, flush uint64 }

// hasFreshBounds reports whether the foreign sources' bounds were renewed after a request to flush. If
// not, a later turn is certain.
func (e *Env) hasFreshBounds(flush uint64) bool {
	r, wanted := e.runner, renewal{e.commit.Epoch, flush}
	var parts []*shard.Partition
	for _, in := range e.inputs {
		if in.foreign != nil {
			parts = append(parts, in.partition)
		}
	}
	if len(parts) == 0 || r.fresh.renewed == wanted {
		return true
	}
	if r.fresh.begin(r) {
		r.rt.broker.Views(parts, shard.Fresh, func(_ []shard.View, err error) {
			r.post(func() {
				r.fresh.end(r, err)
				if err == nil {
					r.fresh.renewed = wanted
				}
			})
		})
	}
	return false
}
