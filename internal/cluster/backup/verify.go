package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/tiers"
	"github.com/polylog-mq/polylog/internal/record"
	state "github.com/polylog-mq/polylog/internal/state/backup"
	"github.com/polylog-mq/polylog/internal/store"
	"github.com/polylog-mq/polylog/internal/store/bucket"
)

// Report is the result of Verify.
type Report struct {
	Cut Cut
	// Objects and Bytes count what was read.
	Objects int
	Bytes   int64
	// Problems has one error for each object that is missing (bucket.ErrNotFound) or damaged
	// (ErrDamaged). Of a group's log, only the last missing object is named.
	Problems []error

	// cut is zero if the manifest is damaged. broken holds its positions that have a problem.
	cut    state.Cut
	broken []state.Position
	// tiered holds the tiered objects that were added up to the cut.
	tiered shard.AddedObjects
}

// Needs reports whether the cut needs a tiered object that a shard has released since. The cut's
// base or log has the records of an object that was added later.
func (r *Report) Needs(o *tiers.Released) bool {
	return r.tiered[o.Name] && r.cut.Position(o.Shard).Index < o.Index
}

// sharesBase reports whether a cut uses a base in which, or in whose log, a problem was found.
func (r *Report) sharesBase(c *state.Cut) bool {
	return slices.ContainsFunc(r.broken, func(p state.Position) bool { return p.Base == c.Position(p.Group).Base })
}

// ConcernsNewest reports whether the newest cut is the verified one, or shares one of its problems.
func (b *Backup) ConcernsNewest(r *Report) bool {
	s := b.meta.Backup()
	return r.Cut.Sequence >= s.Kept.Sequence || r.sharesBase(&s.Latest)
}

// Repair asks for a complete cut, if the newest cut shares a problem of the report. It does not
// wait for the cut.
func (b *Backup) Repair(ctx context.Context, r *Report) error {
	if len(r.Problems) == 0 || !b.ConcernsNewest(r) {
		return nil
	}
	s := b.meta.Backup()
	newBases := r.sharesBase(&s.Latest)
	// A leader without the key would write new bases unencrypted, which only the operator may risk.
	if newBases && s.Latest.Position(record.MetadataShard).Base.KeyID != 0 {
		return errors.New("the backup is encrypted: check that every node has its key, and run 'polylog backup now --full'")
	}
	_, err := b.change(ctx, &state.Request{NewBases: newBases})
	return err
}

// Verify reads and checks the bases and log objects of the newest cut at or before a time; the
// zero time stands for no limit. It does not read tiered objects. Errors: ErrNoBackup, ErrNoCut,
// ErrKey.
func (b *Backup) Verify(ctx context.Context, at time.Time) (*Report, error) {
	return b.VerifyWithProgress(ctx, at, func(_, _ int64) {})
}

// VerifyWithProgress is like Verify. After each object it calls progress with the bytes read so far
// and an estimate of the total.
func (b *Backup) VerifyWithProgress(ctx context.Context, at time.Time, progress func(done, total int64)) (*Report, error) {
	t, err := b.retryingTarget()
	if err != nil {
		return nil, err
	}
	c, err := t.cutAt(ctx, at)
	if err != nil {
		return nil, err
	}
	r := &Report{Cut: t.describe(c), tiered: shard.AddedObjects{}}
	if err := b.verifyCut(ctx, t.timeline, c, r, progress); err != nil {
		return nil, err
	}
	if len(r.Problems) == 0 {
		return r, nil
	}
	cuts, err := t.listCuts(ctx)
	if err == nil && !slices.Contains(cuts, c) { // its objects were rightly deleted
		return nil, fmt.Errorf("%w: cut %d has expired during the verification", ErrNoCut, c.Sequence)
	}
	return r, err
}

// verifyCut adds the problems of a cut to a report, and returns any other error.
func (b *Backup) verifyCut(ctx context.Context, t timeline, c listedCut, r *Report, progress func(done, total int64)) error {
	m, err := t.readManifest(ctx, c)
	if err != nil {
		return r.note(err)
	}
	r.cut = m.Cut
	var total int64
	for i := range m.Positions {
		total += int64(m.Positions[i].Base.Bytes + m.Positions[i].LogBytes)
	}
	for i := range m.Positions {
		p, known := &m.Positions[i], len(r.Problems)
		e, err := b.encryption.forBase(&p.Base)
		if err != nil {
			return err
		}
		log, err := t.logParts(ctx, p)
		if err := r.note(err); err != nil {
			return err
		}
		err = t.download(ctx, append(t.baseParts(p), log...), 1, func(o *part, object []byte, err error) error {
			if err == nil {
				r.Objects, r.Bytes = r.Objects+1, r.Bytes+int64(len(object))
				err = r.inspect(o, object, e, p)
			}
			progress(r.Bytes, max(total, r.Bytes))
			return r.note(err)
		})
		if err != nil {
			return err
		}
		if len(r.Problems) > known {
			r.broken = append(r.broken, *p)
		}
	}
	return nil
}

// note adds an error about an object to the problems, and returns any other error.
func (r *Report) note(err error) error {
	if errors.Is(err, ErrDamaged) || errors.Is(err, bucket.ErrNotFound) {
		r.Problems = append(r.Problems, err)
		return nil
	}
	return err
}

// inspect checks an object of a position, and notes the tiered objects that it adds.
func (r *Report) inspect(o *part, object []byte, e encryption, p *state.Position) error {
	sink := tieredSink{added: r.tiered}
	entries, err := o.decode(object, e, p, &sink)
	if err != nil || p.Group == record.MetadataShard {
		return err
	}
	for i := range entries {
		sink.err = cmp.Or(sink.err, r.tiered.NoteEntry(&entries[i]))
	}
	return damaged(o.key, sink.err)
}

// tieredSink is a replica.BaseSink that keeps only the names of tiered objects, and its first error.
type tieredSink struct {
	added shard.AddedObjects
	err   error
}

func (s *tieredSink) Page(key, value []byte)                     { s.err = cmp.Or(s.err, s.added.NotePage(key, value)) }
func (*tieredSink) LocalStart(record.PartitionID, record.Offset) {}
func (*tieredSink) Run(*store.Run, []byte)                       {}
