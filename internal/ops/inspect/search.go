package inspect

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/deadletter"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/protocol/sqs"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/store"
)

// Search finds records without an index. Partitions take turns, and each turn reads the next older
// window of offsets, so recent matches come first. Unlike Forward, it includes the settled records
// that a queue retains. Every offset of every source is searched, reported as Unsearched, or older
// than Cursor.Since.
type Search struct {
	Broker  *broker.Broker
	Schemas *Schemas
	Query   Query
	// Offset, if not nil, asks for that offset of each source, in place of Query.
	Offset *record.Offset
	// Cold includes the records that only the bucket has.
	Cold bool
	// A run stops at MaxMatches, which must be positive, or after the turn that reaches MaxBytes or
	// after which TimeIsUp returns true.
	MaxMatches int
	MaxBytes   int64
	TimeIsUp   func() bool
}

// Source is a partition to search.
type Source struct {
	Queue *queues.Queue
	// View is its recent extent. It is zero if none of it can be read.
	View shard.View
	// Unavailable, if not nil, is why the partition may have records beyond View.
	Unavailable error
}

// IsQueue reports whether a partition's records are freed when they are settled.
func IsQueue(q *queues.Queue) bool { return q.Definition() != nil && !q.IsStream() }

// rank orders the sources and identifies them in a cursor. Queues come first, because their records
// do not stay, and they tend to be short.
func (s *Source) rank() uint64 {
	if IsQueue(s.Queue) {
		return uint64(s.Queue.ID())
	}
	return uint64(s.Queue.ID()) | 1<<63
}

// Match is a record that a search has found.
type Match struct {
	Queue  *queues.Queue
	Offset record.Offset
	// ID is the message id of SQS or AMQP, or "".
	ID string
	// Read is false if the record was found by its offset or id, and its bytes were not available.
	// The remaining fields are then zero.
	Read     bool
	Entry    record.EntryID
	Appended int64 // ms since the Unix epoch
	// Key and Value are decoded by their schemas, and cut to maxExcerpt bytes. Size is that of the
	// stored value, and Cut is set if Value is incomplete.
	Key, Value []byte
	Size       int
	Cut        bool
	// Decompressed is like Value for the content of a value that its producer has compressed, and otherwise nil.
	Decompressed []byte
	// Deaths is a dead letter's history, latest first.
	Deaths []deadletter.Death
}

// Omission is the reason why offsets were not searched.
type Omission string

// The omissions.
const (
	Removed     Omission = "removed"     // they lie below the log start offset
	Gaps        Omission = "gaps"        // some of them were settled, compacted or deleted
	Tiered      Omission = "tiered"      // only the bucket has them
	Uncommitted Omission = "uncommitted" // they follow the start of an open transaction
	Unreadable  Omission = "unreadable"  // a shard does not answer, or a read has failed
	Vanished    Omission = "vanished"    // the partition is no longer among the sources
)

// Unbounded is the end of an unsearched range whose end is unknown.
const Unbounded = record.Offset(math.MaxInt64)

// Unsearched is the offsets [From, To) of a partition. Queue is nil if it has Vanished.
type Unsearched struct {
	Queue    *queues.Queue
	From, To record.Offset
	Why      Omission
	Err      error // for Unreadable
}

// Found is the result of one run.
type Found struct {
	// Matches are ordered newest first. A later run can find newer ones in other partitions.
	Matches    []Match
	Unsearched []Unsearched
	// Opaque is about this run alone. The cursor cannot carry it, because nodes of version 1.0.0 continue searches too.
	Opaque
	// Done is set if nothing is left, and otherwise Remaining estimates the bytes that are.
	Done      bool
	Remaining int64
}

// run is one call of Search.Run.
type run struct {
	*Search
	Found
	cursor  *Cursor
	sources map[uint64]*Source
	// decodes is set if records may have schemas, so that their stored bytes say nothing about a match.
	decodes bool
}

// Run continues the search at the cursor, and advances the cursor. The sources have one tenant.
// It blocks for the disk, and for
// the leaders of remote shards. It fails only with the error of the context or of ParseFilter.
func (s *Search) Run(ctx context.Context, sources []Source, c *Cursor) (*Found, error) {
	if _, err := ParseFilter(s.Query.Text); err != nil {
		return nil, err
	}
	r := &run{Search: s, cursor: c, sources: make(map[uint64]*Source, len(sources))}
	r.decodes = len(sources) > 0 && hasSchemas(s.Broker, sources[0].Queue.Tenant())
	var unopened []*Source
	for i := range sources {
		x := &sources[i]
		r.sources[x.rank()] = x
		if x.rank() > c.opened {
			unopened = append(unopened, x)
		}
	}
	slices.SortFunc(unopened, func(a, b *Source) int { return cmp.Compare(a.rank(), b.rank()) })
	for end := c.Bytes + s.MaxBytes; len(unopened)+len(c.open) > 0; {
		if len(unopened) > 0 && len(c.open) < maxOpen {
			r.open(ctx, unopened[0])
			unopened = unopened[1:]
		} else {
			p := c.open[0]
			c.open = c.open[1:]
			if r.turn(ctx, &p) {
				c.open = append(c.open, p)
			}
		}
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if len(r.Matches) >= s.MaxMatches || len(r.Unsearched) >= maxUnsearched || c.Bytes >= end || s.TimeIsUp() {
			break
		}
	}
	r.Done, r.Remaining = len(unopened)+len(c.open) == 0, r.remaining(unopened)
	slices.SortStableFunc(r.Matches, func(a, b Match) int { return cmp.Compare(b.Appended, a.Appended) })
	return &r.Found, nil
}

// floor returns the lowest offset that may be read.
func (r *run) floor(x *Source) record.Offset {
	if r.Cold {
		return x.View.Start
	}
	return max(x.View.Start, x.View.LocalStart)
}

func (r *run) remaining(unopened []*Source) (bytes int64) {
	add := func(x *Source, end record.Offset) {
		if v := &x.View; v.High > v.Start && end > r.floor(x) {
			bytes += int64(float64(v.Bytes) * float64(end-r.floor(x)) / float64(v.High-v.Start))
		}
	}
	for _, x := range unopened {
		add(x, x.View.Stable)
	}
	for _, p := range r.cursor.open {
		if x := r.sources[p.rank]; x != nil {
			add(x, min(p.end, x.View.Stable))
		}
	}
	return bytes
}

func (r *run) omit(x *Source, from, to record.Offset, why Omission, err error) {
	if from < to {
		r.Unsearched = append(r.Unsearched, Unsearched{x.Queue, from, to, why, err})
	}
}

// open begins the search of a partition at its present end.
func (r *run) open(ctx context.Context, x *Source) {
	r.cursor.opened = x.rank()
	v := &x.View
	if x.Unavailable != nil {
		r.omit(x, v.High, Unbounded, Unreadable, x.Unavailable)
	}
	if r.Offset != nil {
		if *r.Offset < v.High {
			r.Matches = append(r.Matches, r.lookUp(ctx, x, *r.Offset))
		}
		return
	}
	r.omit(x, v.Stable, v.High, Uncommitted, nil)
	if id, ok := r.Query.sqsID(); ok && IsQueue(x.Queue) {
		for o := v.High - 1; o >= max(v.High-maxHashed, 0); o-- {
			if sqs.MessageID(r.Broker.ClusterID(), x.Queue.ID(), o) != id {
				continue
			}
			if m := r.lookUp(ctx, x, o); !m.Read { // otherwise a turn finds it
				m.ID = id.String()
				r.Matches = append(r.Matches, m)
			}
			break
		}
	}
	if v.Stable > 0 {
		r.cursor.open = append(r.cursor.open, position{rank: x.rank(), end: v.Stable, span: firstSpan})
	}
}

// lookUp describes the record at an offset below the high watermark, even if it cannot be read.
func (r *run) lookUp(ctx context.Context, x *Source, o record.Offset) Match {
	m := Match{Queue: x.Queue, Offset: o}
	log, err := x.Queue.Partition().LastLog()
	if err != nil || o < r.floor(x) || o >= x.View.Stable {
		return m
	}
	w := window{log: log, from: o, to: o + 1, floor: o, cold: r.Cold}
	err = w.read(ctx, func(rec *record.Record, appended int64) {
		m = r.Schemas.Decoder(r.Broker, x.Queue).describe(rec, w.id, appended)
	})
	if err != nil && !errors.Is(err, topic.ErrOffsetOutOfRange) {
		r.omit(x, o, o+1, Unreadable, err)
	}
	return m
}

// turn searches the next window of a partition, and reports whether more is left.
func (r *run) turn(ctx context.Context, p *position) (more bool) {
	x := r.sources[p.rank]
	if x == nil {
		r.Unsearched = append(r.Unsearched, Unsearched{To: p.end, Why: Vanished})
		return false
	}
	defer func() {
		if !more {
			r.omit(x, p.gapsFrom, p.gapsTo, Gaps, nil)
		}
	}()
	if p.end > x.View.Stable { // another node has started the search, and this replica is behind
		r.omit(x, x.View.Stable, p.end, Unreadable, cmp.Or(x.Unavailable, shard.ErrUnavailable))
		p.end = x.View.Stable
	}
	if p.end > r.floor(x) {
		switch reachedSince, err := r.searchWindow(ctx, x, p); {
		case err != nil:
			return r.failed(x, p, err)
		case reachedSince:
			return false
		case p.end > r.floor(x):
			return true
		}
	}
	r.omitRest(x, p, Tiered, nil)
	return false
}

// omitRest reports the offsets below a position. The given reason is that for the retained ones.
func (r *run) omitRest(x *Source, p *position, why Omission, err error) {
	r.omit(x, x.View.Start, p.end, why, err)
	if !fault.On(fault.UnsearchedMeansAbsent) {
		r.omit(x, 0, min(x.View.Start, p.end), Removed, nil)
	}
}

// failed handles the error of a window, and reports whether the partition gets another turn.
func (r *run) failed(x *Source, p *position, err error) (more bool) {
	bounds, _ := x.Queue.Partition().LastBounds()
	switch inPart := errors.Is(err, store.ErrDamaged) || errors.Is(err, shard.ErrMalformed); {
	case errors.Is(err, topic.ErrOffsetOutOfRange) && bounds.Start > x.View.Start:
		x.View.Start = bounds.Start
	case errors.Is(err, errWindowTooLarge) && p.span > 1, inPart && p.span > firstSpan:
		p.span = max(p.span/8, 1)
	case inPart:
		from := max(p.end-p.span, r.floor(x))
		r.omit(x, from, p.end, Unreadable, err)
		p.end = from
	case errors.Is(err, store.ErrCold):
		r.omitRest(x, p, Tiered, nil)
		return false
	default:
		r.omitRest(x, p, Unreadable, err)
		return false
	}
	return true
}

// searchWindow adds the newest matches of a position's window, and moves the position below them.
// After an error it has changed nothing.
func (r *run) searchWindow(ctx context.Context, x *Source, p *position) (reachedSince bool, err error) {
	d := r.Schemas.Decoder(r.Broker, x.Queue)
	w := window{from: max(p.end-p.span, r.floor(x)), to: p.end, floor: r.floor(x), cold: r.Cold, since: r.cursor.Since}
	matches := r.prepare(&w, d)
	if w.log, err = x.Queue.Partition().LastLog(); err != nil {
		return false, err
	}
	var found []Match
	var talliesBefore []tally // of each match
	room, overflow := r.MaxMatches-len(r.Matches), false
	err = w.read(ctx, func(rec *record.Record, appended int64) {
		if w.ruledOut && compressionOf(rec) == uncompressed {
			d.tally.count(rec.Value)
			return
		}
		if before := d.tally; matches(rec) {
			found, talliesBefore = append(found, d.describe(rec, w.id, appended)), append(talliesBefore, before)
			if len(found) > room {
				found, talliesBefore, overflow = found[1:], talliesBefore[1:], true
			}
		}
		w.expanded = d.inflater.total
		if w.expanded > maxTurnInflated {
			d.inflater.limit = maxExcerpt
		}
	})
	if err != nil {
		return false, err
	}
	if w.hasGaps() {
		p.gapsFrom, p.gapsTo = w.from, max(p.gapsTo, w.to)
	}
	counted := d.tally
	p.end = w.from
	if overflow { // the next run searches and counts the records before the matches again
		p.end, counted = found[0].Offset, counted.since(talliesBefore[0])
	} else {
		fitting := float64(w.to-w.from) * turnBytes / float64(w.work()+1)
		p.span = record.Offset(max(min(fitting, 8*float64(w.to-w.from), maxSpan), 1))
	}
	c := r.cursor
	c.Bytes, c.Records, c.Undecoded = c.Bytes+w.bytes, c.Records+min(w.records, int64(w.to-p.end)), c.Undecoded+counted.undecoded
	r.Binary, r.Base64, r.TooLarge = r.Binary+counted.Binary, r.Base64+counted.Base64, r.TooLarge+counted.TooLarge
	slices.Reverse(found)
	r.Matches = append(r.Matches, found...)
	return w.reachedSince && !overflow, nil
}

// prepare tells a window which batches can match, and returns the filter for its records.
func (r *run) prepare(w *window, d *Decoder) Filter {
	q := r.Query
	switch bySQSID := d.readableBySQS(); {
	case r.decodes:
	case !q.readsValues():
		w.anchor = q.anchor(bySQSID)
	case q.Key != "" || q.ID != "": // the text may be in a compressed value
		w.anchor = (&Query{Key: q.Key, ID: q.ID}).anchor(bySQSID)
	default:
		w.anchor, w.keepsRuledOut = q.anchor(bySQSID), true
	}
	matches, _ := d.Filter(q) // Run has checked the syntax
	if IsQueue(d.queue) || q.entryID() == nil {
		return matches
	}
	w.entry = q.entryID()
	matchesBesidesID, _ := d.Filter(Query{Text: q.Text, Key: q.Key})
	return func(rec *record.Record) bool {
		if w.id == *w.entry {
			return matchesBesidesID(rec)
		}
		return matches(rec)
	}
}

func (d *Decoder) describe(rec *record.Record, entry record.EntryID, appended int64) Match {
	var decoded record.Record
	d.decode(&decoded, rec)
	deaths, _ := deadletter.Deaths(rec) // a producer's header of that name is no history
	m := Match{
		Queue: d.queue, Offset: rec.Offset, ID: d.messageID(rec), Read: true, Entry: entry, Appended: appended, Deaths: deaths,
		Key: excerpt(decoded.Key), Value: excerpt(decoded.Value), Size: len(rec.Value), Cut: len(decoded.Value) > maxExcerpt,
	}
	if value, _, ok := d.inflater.inflate(rec); ok {
		decoded = *rec
		decoded.Value = value
		d.decode(&decoded, &decoded)
		m.Decompressed = excerpt(decoded.Value)
	}
	return m
}

// excerpt copies at most maxExcerpt bytes of b, and splits no character.
func excerpt(b []byte) []byte {
	n := min(len(b), maxExcerpt)
	for n < len(b) && n > maxExcerpt-utf8.UTFMax && !utf8.RuneStart(b[n]) {
		n--
	}
	return slices.Clone(b[:n])
}
