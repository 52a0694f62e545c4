package replica

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store"
)

// BaseSink receives the contents of a base: first all pages in key order, then each partition's
// records in offset order. The slices are valid only during the call.
type BaseSink interface {
	Page(key, value []byte)
	// LocalStart says that a partition's records below an offset are left out, because they are in
	// object storage.
	LocalStart(p record.PartitionID, o record.Offset)
	// Run receives a run and its bytes. Run.Pos has no meaning.
	Run(run *store.Run, data []byte)
}

// BaseReader reads a group's durable checkpoint and the records that it references, as a member
// does that receives a snapshot. Entries that are applied meanwhile may delete records before
// they are read. So the result is valid only together with the log up to the index that is applied
// when the last Read returns. It is not safe for concurrent use.
type BaseReader struct {
	// Index, Term and Time are those of the last entry in the checkpoint.
	Index record.Index
	Term  record.Term
	Time  record.LogTime

	g      *Group
	last   header
	pages  *pageSession
	paged  bool    // all pages have been read
	ranges []Range // still to be read
}

// OpenBase opens a checkpoint whose index is at least the given one, which must be applied. If
// there is none yet, it starts one and fails with ErrBusy. done runs on any goroutine, or never if
// the host stops first. The reader must be closed before the store is.
func (g *Group) OpenBase(least record.Index, done func(*BaseReader, error)) {
	g.Post(func() {
		if g.cut.durable < least {
			g.host.startCut()
			done(nil, ErrBusy)
			return
		}
		g.openBases++
		g.keepTombstones()
		g.host.work.add(func() {
			r := &BaseReader{g: g}
			if err := r.open(); err != nil {
				r.Close()
				done(nil, fmt.Errorf("reading the checkpoint of group %d: %w", g.id, err))
				return
			}
			done(r, nil)
		})
	})
}

// open runs on the work queue, so no checkpoint is written meanwhile.
func (r *BaseReader) open() error {
	g := r.g
	r.pages = openPages(g, 0, &SnapshotMessage{})
	if r.pages == nil {
		return errLogShort
	}
	meta, err := parseCutMeta(r.pages.conf)
	if err != nil {
		return err
	}
	r.Index, r.Term, r.Time = r.pages.at, r.pages.term, meta.logTime()
	r.last = meta.header
	first, err, ok := r.pages.next() // this pins the checkpoint
	if err != nil {
		return err
	}
	if ok {
		r.pages.ahead = &first
	}
	r.ranges, err = g.sm.SnapshotRanges(func(yield func(key, value []byte) error) error {
		return g.host.store.LoadPages(g.id, yield)
	})
	return err
}

// Read passes about a MiB to the sink, and reports whether more is left. It blocks on the disk.
// After an error the reader can only be closed.
func (r *BaseReader) Read(to BaseSink) (more bool, err error) {
	switch {
	case !r.paged:
		err = r.readPages(to)
	case len(r.ranges) > 0:
		err = r.readRecords(to)
	}
	return !r.paged || len(r.ranges) > 0, err
}

func (r *BaseReader) readPages(to BaseSink) error {
	var m SnapshotMessage
	if err := r.pages.fill(&m, snapshotDataBytes); err != nil {
		return err
	}
	for _, p := range m.Pages {
		to.Page(p.Key, p.Value)
	}
	r.paged = m.Last
	if r.paged && r.last.extended() {
		to.Page([]byte(headerPage), r.last.appendTo(nil))
	}
	return nil
}

func (r *BaseReader) readRecords(to BaseSink) error {
	rest := &r.ranges[0]
	if rest.Tiered {
		to.LocalStart(rest.Partition, rest.From)
		rest.Tiered = false
	}
	m := SnapshotMessage{From: rest.From, Range: *rest}
	if _, err := r.g.readData(&m); err != nil {
		return err
	}
	// The node may have evicted beyond the checkpoint's end, but the log supplies those records.
	if local := min(record.Offset(m.Least), m.Range.Next); local > rest.From {
		to.LocalStart(rest.Partition, local)
	}
	for i := range m.Runs {
		to.Run(&m.Runs[i], m.Body[m.Runs[i].Pos:][:m.Runs[i].Len])
	}
	rest.From = m.Range.Next
	if rest.From >= rest.Next {
		r.ranges = r.ranges[1:]
	}
	return nil
}

// Close releases the checkpoint. It must be called once.
func (r *BaseReader) Close() {
	if r.pages != nil {
		r.pages.stop()
	}
	r.g.Post(func() {
		r.g.openBases--
		r.g.keepTombstones()
	})
}
