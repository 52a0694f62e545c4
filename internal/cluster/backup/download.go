package backup

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/polylog-mq/polylog/internal/replica"
	state "github.com/polylog-mq/polylog/internal/state/backup"
	"github.com/polylog-mq/polylog/internal/store"
	"github.com/polylog-mq/polylog/internal/store/bucket"
)

// part is an object that a cut needs.
type part struct {
	key  string
	size int64
	log  logObject // zero for a part of a base
}

// baseParts returns the objects of a position's base. Their sizes are estimates that add up to
// about the base's size.
func (t timeline) baseParts(p *state.Position) (parts []part) {
	for i := range p.Base.Objects {
		parts = append(parts, part{key: t.baseKey(p.Group, &p.Base, i), size: int64(p.Base.Bytes / uint64(p.Base.Objects))})
	}
	return parts
}

// logParts returns the log objects that hold the entries from a position's base to its index, in
// order. Error: bucket.ErrNotFound.
func (t timeline) logParts(ctx context.Context, p *state.Position) (parts []part, err error) {
	if p.Index == p.Base.Index {
		return nil, nil
	}
	byID := map[uint64]part{}
	err = t.listWhile(ctx, t.logFolder(p.Group), 4, func(info bucket.Info, n []uint64) bool {
		o := logObjectOf(n)
		if o.last > p.Base.Index {
			byID[o.id] = part{info.Key, info.Size, o}
		}
		return o.last <= p.LogEnd
	})
	if err != nil {
		return nil, err
	}
	for id, last := p.LogID, p.LogEnd; last > p.Base.Index; {
		o, ok := byID[id]
		if !ok || o.log.last != last || o.log.first > last || o.log.first == 0 {
			return nil, fmt.Errorf("%w: %s-*", bucket.ErrNotFound, keyOf(t.logFolder(p.Group), uint64(last)))
		}
		if o.log.first <= p.Index {
			parts = append(parts, o)
		}
		id, last = o.log.previous, o.log.first-1
	}
	slices.Reverse(parts)
	return parts, nil
}

// decode verifies a downloaded part. It passes the items of a base to the sink, and returns those
// entries of a log object that belong to the position.
func (o *part) decode(object []byte, e encryption, p *state.Position, to replica.BaseSink) ([]store.Entry, error) {
	payload, err := e.open(o.key, object)
	if err != nil {
		return nil, err
	}
	if o.log.id == 0 {
		return nil, damaged(o.key, decodeBase(payload, to))
	}
	entries, err := decodeLog(payload, o.log)
	outside := func(e store.Entry) bool { return e.Index <= p.Base.Index || e.Index > p.Index }
	return slices.DeleteFunc(entries, outside), damaged(o.key, err)
}

// download calls each for the parts in order, with the object or the error of reading it, and
// stops at the first error that each returns. It reads up to the given number of parts at once.
func (t timeline) download(ctx context.Context, parts []part, atOnce int, each func(*part, []byte, error) error) error {
	for len(parts) > 0 {
		n, bytes := 1, parts[0].size
		for ; n < min(len(parts), atOnce) && bytes+parts[n].size <= downloadBytes; n++ {
			bytes += parts[n].size
		}
		objects, errs := make([][]byte, n), make([]error, n)
		var others sync.WaitGroup
		for i := 1; i < n; i++ {
			others.Go(func() { objects[i], errs[i] = t.get(ctx, parts[i].key) })
		}
		objects[0], errs[0] = t.get(ctx, parts[0].key)
		others.Wait()
		for i := range n {
			if err := each(&parts[i], objects[i], errs[i]); err != nil {
				return err
			}
		}
		parts = parts[n:]
	}
	return nil
}

// forBase returns the encryption that a base and its log were written with. Error: ErrKey.
func (e encryption) forBase(base *state.Base) (encryption, error) {
	switch base.KeyID {
	case 0:
		return encryption{}, nil
	case e.id:
		return e, nil
	}
	return encryption{}, e.wrongKey(base.KeyID)
}
