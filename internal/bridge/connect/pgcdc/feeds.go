package pgcdc

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/feed"
	"github.com/polylog-mq/polylog/internal/bridge/connect/pgoutput"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/lib/codec"
)

// This file writes the feeds of captured SQL tables (ADR 93). The stream writes to a feed only while the position lists
// it. Any doubt removes it from there, and the next look at the catalog gives it a snapshot:
//
//	not listed ── snapshot ──► listed in memory ── the stream passes the snapshot ──► listed and stored
//	    ▲                            │ a restart, or a doubt                               │ a doubt
//	    └────────────────────────────┴─────────────────────────────────────────────────────┘
//
// A snapshot is ahead of the stream, which then leaves out the transactions that the snapshot shows. Repeating them
// would not do: an update that leaves a large value unchanged would take it from a later row of that key.

const (
	// maxFedRowBytes bounds a row in a feed, as text.
	maxFedRowBytes = 16 << 20
	// feedPatience is how long a stream with feeds waits for a message before it looks for changed feeds.
	feedPatience = 100 * time.Millisecond
)

// followedFeed is a feed that has its snapshot.
type followedFeed struct {
	reader, revision uint64
	oid              uint32
	shape            uint64

	// The other fields are not stored. table is set by the session's first look at the catalog.
	table *fedTable
	// snapshotEnd is 0 once the stream has passed the snapshot. Until then the position has no evidence that the
	// database still has the transactions that were shown, so the feed is not stored.
	snapshotEnd LSN
	shown       Shown
	// lookupEnd is like snapshotEnd for the values that were read from the table to complete an insert (unchanged.go).
	lookupEnd LSN
}

// isStored reports whether the stream has passed all that the feed has read from the table.
func (f *followedFeed) isStored() bool { return f.snapshotEnd == 0 && f.lookupEnd == 0 }

// appendFeeds appends nothing unless there is a feed to store.
func appendFeeds(dst []byte, feeds []followedFeed) []byte {
	count := uint(0)
	for i := range feeds {
		if feeds[i].isStored() {
			count++
		}
	}
	if count == 0 {
		return dst
	}
	dst = codec.AppendUvarint(append(dst, feedsVersion), count)
	for i := range feeds {
		if f := &feeds[i]; f.isStored() {
			for _, n := range [...]uint64{f.reader, f.revision, uint64(f.oid), f.shape} {
				dst = codec.AppendUvarint(dst, n)
			}
		}
	}
	return dst
}

func readFeeds(r *codec.Reader) (feeds []followedFeed) {
	r.Byte()
	for range r.Count(math.MaxInt32, 4) {
		feeds = append(feeds, followedFeed{
			reader:   r.Uvarint(math.MaxUint64),
			revision: r.Uvarint(math.MaxUint64),
			oid:      uint32(r.Uvarint(math.MaxUint32)),
			shape:    r.Uvarint(math.MaxUint64),
		})
	}
	return feeds
}

// doubtFeeds makes the feeds of a table need a snapshot.
func (p *position) doubtFeeds(table uint32) {
	p.feeds = slices.DeleteFunc(slices.Clone(p.feeds), func(f followedFeed) bool { return f.oid == table })
}

// feeder is the part of a run that writes feeds.
type feeder struct {
	// declared has the feeds as of the last look at the catalog.
	declared []plugin.Feed
	// fed is the memory of a change, and fedBytes that of a record.
	fed      feed.Record
	fedBytes []byte
}

// dueFeed is a feed that needs a snapshot of a table.
type dueFeed struct {
	plugin.Feed
	table Table
}

// compareFeeds follows track. It leaves those feeds in the position whose tables are as their snapshots saw them, and returns
// the others. It tells the reader of a table that can have no feed.
func (r *run) compareFeeds(ctx context.Context, p *Publication) (due []dueFeed, _ error) {
	var kept []followedFeed
	r.declared = r.task.Feeds()
	for _, declared := range r.declared {
		t, err := r.findFedTable(ctx, r.db, p, declared.Table)
		if err != nil {
			if err = r.failFeed(declared, err); err != nil {
				return nil, err
			}
			continue
		}
		i := slices.IndexFunc(r.at.feeds, func(f followedFeed) bool {
			return f.reader == declared.Reader && f.revision == declared.Revision && f.shape == t.shape
		})
		if i < 0 {
			due = append(due, dueFeed{declared, t.Table})
			continue
		}
		kept = append(kept, r.at.feeds[i])
		kept[len(kept)-1].table = t
	}
	r.at.feeds = kept
	return due, nil
}

// failFeed passes an unfeedable on to a feed's reader, and returns any other error.
func (r *run) failFeed(to plugin.Feed, err error) error {
	reason, is := errors.AsType[unfeedable](err)
	if !is {
		return err
	}
	r.appendToFeed(to, r.task.Now().UnixMilli(), &feed.Record{Kind: feed.Failure, Revision: to.Revision, Reason: string(reason)})
	return nil
}

// appendToFeed adds a record to the open group. A row that is too large fails its reader, and not the connector.
func (r *run) appendToFeed(to plugin.Feed, millis int64, record *feed.Record) {
	r.fedBytes = record.Append(r.fedBytes[:0])
	if len(r.fedBytes) > maxFedRowBytes {
		reason := fmt.Sprintf("a row has more than %d MiB: leave its large columns out with column.exclude.list", maxFedRowBytes>>20)
		r.fedBytes = (&feed.Record{Kind: feed.Failure, Revision: to.Revision, Reason: reason}).Append(nil)
	}
	r.emitted++
	r.task.AppendToFeed(to.Reader, millis, r.fedBytes)
	if cap(r.fedBytes) > groupBytes {
		r.fedBytes = nil
	}
}

// snapshotFeeds gives feeds a snapshot, which writes nothing to the topics. An interrupted one starts again: its parts
// would show different transactions.
func (r *run) snapshotFeeds(ctx context.Context, due []dueFeed) error {
	for _, f := range due {
		r.show("starting a snapshot of " + f.Table + " for its SQL table, which waits for the transactions that write to it")
		end, err := r.db.BeginSnapshot(ctx, []Table{f.table})
		if err != nil {
			return err
		}
		r.task.Report(nil)
		if err := r.failFeed(f.Feed, r.snapshotFeed(ctx, f, end)); err != nil {
			return err
		}
		r.advance()
		if err := r.db.EndSnapshot(ctx); err != nil {
			return err
		}
	}
	return nil
}

// snapshotFeed reads one table in a snapshot that ends at an LSN.
func (r *run) snapshotFeed(ctx context.Context, f dueFeed, end LSN) error {
	shown, err := r.db.Shown(ctx)
	if err != nil {
		return err
	}
	t, err := r.openFedTable(ctx, r.db, f.table)
	if err != nil {
		return err
	}
	described, err := t.describe(ctx, r.db)
	if err != nil {
		return err
	}
	var names []string
	for _, c := range described.Columns {
		names = append(names, c.Name)
	}
	millis, rows, reported := r.task.Now().UnixMilli(), int64(0), r.task.Mono()
	r.appendToFeed(f.Feed, millis, &feed.Record{Kind: feed.Begin, Revision: f.Revision, Table: described})
	err = r.db.Read(ctx, f.table, names, nil, nil, func(row [][]byte) error {
		r.fed = feed.Record{Kind: feed.Change, Old: r.fed.Old[:0], New: r.fed.New[:0]}
		for _, text := range row {
			r.fed.New = append(r.fed.New, feed.Cell{Text: text})
		}
		r.appendToFeed(f.Feed, millis, &r.fed)
		rows++
		if r.task.Gathered() < groupBytes {
			return nil
		}
		r.advance()
		if r.task.Mono()-reported >= time.Second {
			reported = r.task.Mono()
			r.show("snapshot of "+f.Table+" for its SQL table", plugin.Fact{Name: "snapshot_rows", Number: rows})
		}
		for {
			if ready, err := r.task.Ready(ctx, time.Minute); ready || err != nil {
				return err
			}
		}
	})
	if err != nil {
		return fmt.Errorf("take a snapshot of %q: %w", f.table, err)
	}
	r.appendToFeed(f.Feed, millis, &feed.Record{Kind: feed.End})
	r.at.feeds = append(slices.Clip(r.at.feeds), followedFeed{f.Reader, f.Revision, t.OID, t.shape, t, end, shown, 0})
	return nil
}

// feedChange writes a change or a truncation of a table to its feeds.
func (s *stream) feedChange(table uint32, m *pgoutput.Message) {
	xid := uint32(s.xid.Int())
	for i := range s.at.feeds {
		f := &s.at.feeds[i]
		if f.oid != table || s.repeating || s.commit < f.snapshotEnd && precedes(xid, f.shown.Next) && !f.shown.Running[xid] {
			continue
		}
		if !f.table.isSentAs(s.sentColumns[table]) || !f.table.setChange(&s.fed, m) || s.mayMoveLookedUp(f) {
			s.at.doubtFeeds(table)
			s.tablesDue = true
			return
		}
		s.appendToFeed(plugin.Feed{Reader: f.reader, Revision: f.revision}, s.micros/1e3, &s.fed)
	}
}

// setChange sets a record to a change of the stream, and reports whether that names its rows by their whole keys.
func (t *fedTable) setChange(r *feed.Record, m *pgoutput.Message) bool {
	*r = feed.Record{Kind: feed.Change, Old: r.Old[:0], New: r.New[:0]}
	if m.Kind == pgoutput.Truncate {
		r.Kind = feed.Truncate
		return true
	}
	hasOld, hasNew := len(m.Old) > 0, m.Kind != pgoutput.Delete
	if hasOld && len(m.Old) != len(t.columns) || hasNew && len(m.New) != len(t.columns) {
		return false
	}
	for _, i := range t.written {
		var before, after feed.Cell
		if hasOld {
			before = m.Old[i]
		}
		if hasNew {
			after = m.New[i]
			if after.Unchanged && before.Text != nil {
				after = before
			}
			r.New = append(r.New, after)
		}
		if !slices.Contains(t.key, i) {
			before = feed.Cell{}
		} else if hasOld && before.Text == nil || hasNew && after.Text == nil {
			return false
		}
		if hasOld {
			r.Old = append(r.Old, before)
		}
	}
	return true
}

// flush is the latest request to flush that a stream has taken up.
type flush struct {
	number uint64
	// end is after the commits from before the request, and 0 once the request is complete.
	end LSN
	// compares means that the request needs a look at the catalog, even without a doubt.
	compares bool
}

// patience returns how long the stream waits for a message.
func (s *stream) patience() time.Duration {
	if s.isFlushDue() {
		return 0
	}
	if len(s.declared) > 0 {
		return feedPatience
	}
	return confirmEvery
}

// tendFeeds notices new feeds, the end of their snapshots, and requests to flush.
func (s *stream) tendFeeds(ctx context.Context) (err error) {
	s.tablesDue = s.tablesDue || !slices.Equal(s.task.Feeds(), s.declared)
	for i := range s.at.feeds {
		if end := s.at.feeds[i].snapshotEnd; end != 0 && end <= s.at.lsn {
			s.at.feeds, s.mustAdvance = slices.Clone(s.at.feeds), true
			s.at.feeds[i].snapshotEnd, s.at.feeds[i].shown = 0, Shown{}
		}
	}
	if err := s.endLookups(ctx); err != nil {
		return err
	}
	if s.isFlushDue() {
		isFirst := s.flush.number == 0 // the last session may have ended within a flush
		s.flush.number = s.task.FlushAsked()
		s.flush.compares = s.task.ReaderFlushed() || isFirst
		if s.flush.end, err = s.db.End(ctx); err != nil {
			return err
		}
	}
	if s.mayEndFlush() && !s.flush.compares && !s.tablesDue {
		s.advance()
		s.task.Flushed(s.flush.number)
		s.flush.end = 0
	}
	return nil
}

// isFlushDue reports whether the stream can take up a new request to flush.
func (s *stream) isFlushDue() bool { return s.flush.end == 0 && s.task.FlushAsked() > s.flush.number }

// mayEndFlush reports whether a flush waits only for a look at the catalog that finds no doubt.
func (s *stream) mayEndFlush() bool {
	return s.flush.end != 0 && s.flush.end <= s.at.lsn && s.recheckAt == 0
}
