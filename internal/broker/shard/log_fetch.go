package shard

import (
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// Fetched is the result of Partition.Fetch. It owns its memory, and needs no release.
type Fetched struct {
	Result
	// Aborted lists the aborted transactions among the batches.
	Aborted []topic.Aborted
}

// Fetch is Log.Read for a caller that must not block: it waits for neither the shard's leader, the
// disk nor the bucket. done is called as by Node.Query. Errors: those of Log.Read with NoWait.
func (p *Partition) Fetch(from, limit record.Offset, maxBytes int, done func(*Fetched, error)) {
	q := &recordsQuery{id: p.id, from: from, limit: limit, maxBytes: min(maxBytes, maxRemoteReadBytes), noWait: true}
	p.shard.node.Query(p.shard.id, q, Recent, func(err error) {
		if err == nil {
			p.noteBounds(q.bounds)
			err = q.err
		}
		if err != nil {
			done(nil, err)
			return
		}
		f := &Fetched{Aborted: q.aborted}
		q.addTo(&f.Result)
		done(f, nil)
	})
}
