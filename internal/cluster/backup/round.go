package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	state "github.com/polylog-mq/polylog/internal/state/backup"
)

// runningRound is the activity of a round, for report.
const runningRound = "making a cut"

// leader is the state of the node that leads the metadata group, for one term.
type leader struct {
	term record.Term
	// A round starts at due, or on request. After a failure none starts before retryAt, unless new
	// bases were requested since. Both are on the monotonic clock.
	due, retryAt time.Duration
	pause        time.Duration
	// hasCut is set once this leader has made a cut. Until then it cannot tell whether the
	// metadata has changed.
	hasCut bool
	// lineageOf is the generation in which this leader has recorded the lineage.
	lineageOf uint64

	// The round in progress waits for a command or a read barrier (waiting) or for an attempt (cutting), or
	// continues with next. It began with l.target, and found l.cuts in the bucket.
	waiting, cutting bool
	next             func(context.Context) error
	target           *target
	cuts             []listedCut

	cleaner
}

// lead does the next step of a round, or deletes one object.
func (b *Backup) lead(ctx context.Context, t *target) bool {
	status := b.o.Host.Group(record.MetadataShard).Status()
	if b.leader != nil && (!status.Ready || status.Term != b.leader.term) {
		b.resign()
	}
	if !status.Ready {
		return false
	}
	if b.leader == nil {
		b.leader = &leader{term: status.Term, pause: minPause}
	}
	l, now := b.leader, b.o.Clock.Mono()
	switch next := l.next; {
	case l.waiting:
		return false
	case l.cutting:
		a := b.finishedCut(t.Generation)
		if a == nil {
			return b.deleteGarbage(ctx, t)
		}
		b.failRound(b.logCut(a))
	case next != nil:
		l.next = nil
		b.failRound(next(ctx))
	case (now >= l.retryAt || t.Generation != l.target.Generation) && (now >= l.due || !t.begun() || t.Requested > t.Kept.Covered):
		l.due, l.target = now+b.o.Interval, t
		b.failRound(b.startRound(ctx, t))
	default:
		return b.deleteGarbage(ctx, t)
	}
	return true
}

func (b *Backup) resign() {
	b.leader = nil
	b.report(runningRound, nil)
	b.report(deleting, nil)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.attempt = nil
}

// failRound schedules another round if err is not nil.
func (b *Backup) failRound(err error) {
	if err == nil {
		return
	}
	l := b.leader
	l.due, l.retryAt = 0, b.o.Clock.Mono()+min(retryDelay, b.o.Interval)
	if errors.Is(err, errCut) {
		l.pause = min(2*l.pause, maxPause)
	}
	// Elections and slow messages make cuts fail too, so only a series of failures is reported.
	if errors.Is(err, errCut) && l.pause < maxPause || errors.Is(err, state.ErrStale) {
		b.o.Logger.Debug("the backup will try again", "reason", err)
		return
	}
	b.report(runningRound, err)
}

// propose logs a command, and continues the round with then, which may be nil.
func (b *Backup) propose(cmd state.Command, then func(context.Context) error) {
	done := b.continueWith(then)
	b.meta.ChangeBackup(cmd, func(_ record.Index, err error) { done(err) })
}

// continueWith makes the round wait until the result is called, on any goroutine.
func (b *Backup) continueWith(then func(context.Context) error) (done func(error)) {
	l := b.leader
	l.waiting = true
	return func(err error) {
		b.rounds.later(func() {
			if b.leader != l {
				return
			}
			l.waiting = false
			if err == nil {
				l.next = then
			}
			b.failRound(err)
		})
	}
}

// begin starts the backup anew in a timeline; the next round follows at once. The warning, if there
// is one, is logged only if the command shows that t was current.
func (b *Backup) begin(t *target, timeline uint64, warning string, args ...any) {
	b.leader.due, b.leader.cleaner = 0, cleaner{}
	b.propose(&state.Begin{Generation: t.Generation, Sequence: t.Sequence, URL: t.url, Timeline: timeline}, func(context.Context) error {
		if warning != "" {
			b.o.Logger.Warn(warning, args...)
		}
		return nil
	})
}

// startRound checks the timeline, and starts a cut if anything has changed. t was read before the
// bucket is listed. So if a listed cut is this cluster's and t lacks it, Begin is refused as stale.
func (b *Backup) startRound(ctx context.Context, t *target) (err error) {
	l := b.leader
	if !t.begun() {
		b.begin(t, t.id, "")
		return nil
	}
	if err := t.stopDeleting(ctx); err != nil {
		return err
	}
	if err := l.recordLineage(ctx, t); err != nil {
		return err
	}
	if l.cuts, err = t.listCuts(ctx); err != nil {
		return err
	}
	owner, _, err := t.owner(ctx)
	if err != nil {
		return err
	}
	var newest listedCut
	if len(l.cuts) > 0 {
		newest = l.cuts[len(l.cuts)-1]
	}
	switch {
	case owner != t.id && owner != nobody:
		return b.leave(t, "another cluster has taken over this cluster's objects")
	case len(l.cuts) > 0 && t.Foreign(newest.CutID) && !fault.On(fault.TwoOwners):
		return b.leave(t, "another cluster writes to this cluster's timeline, so one of them runs on a copy of a data folder")
	case newest.Sequence < t.Kept.Sequence:
		b.begin(t, t.id, "the newest cut has disappeared from the bucket: the backup starts again with new bases")
		return nil
	case l.hasCut && !b.changed(t.Snapshot):
		return b.cutIfRemoteChanged(ctx)
	case len(l.cuts) == 0:
		if err := t.announce(ctx); err != nil {
			return err
		}
	}
	return b.cut()
}

// cut continues the round with an attempt.
func (b *Backup) cut() error {
	l := b.leader
	err := b.startCut(l.target, l.pause)
	l.cutting = err == nil
	return err
}

// cutIfRemoteChanged continues a round in which this node has seen no change. It learns the indexes of
// the remote shards only by asking.
func (b *Backup) cutIfRemoteChanged(ctx context.Context) error {
	remote := slices.DeleteFunc(b.o.Broker.Shards(), func(g record.ShardID) bool { return !b.o.Broker.Remote(g) })
	if len(remote) == 0 {
		return b.survey(ctx)
	}
	passed := shard.Gather(len(remote), b.continueWith(func(ctx context.Context) error {
		if b.changed(b.leader.target.Snapshot) {
			return b.cut()
		}
		return b.survey(ctx)
	}))
	for _, g := range remote {
		b.o.Broker.ReadBarrier(g, func(err error) {
			if err != nil {
				err = fmt.Errorf("%w: group %d: %w", errCut, g, err)
			}
			passed(err)
		})
	}
	return nil
}

// leave moves the backup, and new tiered objects, to a new timeline.
func (b *Backup) leave(t *target, reason string) error {
	id, err := newID(b.o.Rand)
	if err == nil {
		b.begin(t, id, reason+"; this cluster begins a new timeline", "old", keyOf("", t.id), "new", keyOf("", id))
	}
	return err
}

// changed reports whether this node has seen anything that no manifest holds, apart from the
// backup's own commands.
func (b *Backup) changed(s *state.Snapshot) bool {
	if s.Kept.Count == 0 || s.Kept.Sequence != s.Latest.Sequence || max(s.Requested, b.meta.LastChange()) > s.Kept.Covered {
		return true
	}
	return slices.ContainsFunc(b.o.Broker.Shards(), func(g record.ShardID) bool {
		_, seen := b.o.Broker.Progress(g)
		return seen > s.Latest.Position(g).Index
	})
}

// logCut continues the round after its attempt has ended.
func (b *Backup) logCut(a *attempt) error {
	l := b.leader
	l.cutting = false
	if a.err != nil && a.done && a.phase == phaseUpload { // errNoValidBase; now every group has a base
		l.due = 0
		return nil
	}
	if a.err == nil && len(a.cut.Positions) < len(b.groups()) { // the cut's metadata may have them
		a.err = errors.New("shards were added meanwhile")
	}
	for _, p := range a.cut.Positions {
		if a.err == nil && p.Base.Index < l.target.Latest.Position(p.Group).Base.Index {
			a.err = fmt.Errorf("group %d has used an outdated base", p.Group) // its objects may be deleted
		}
	}
	if a.err != nil {
		return fmt.Errorf("%w: %w", errCut, a.err)
	}
	l.pause = minPause
	b.propose(&state.AddCut{Generation: a.generation, Cut: a.cut}, func(ctx context.Context) error { return b.writeManifest(ctx, &a.cut) })
	return nil
}

// writeManifest completes a cut that has been logged.
func (b *Backup) writeManifest(ctx context.Context, cut *state.Cut) error {
	l, members := b.leader, b.meta.Members()
	m := manifest{Cut: *cut, level: members.FeatureLevel(), lastNode: max(members.LastNode(), b.o.Broker.NodeID())}
	key := l.target.cutKey(m.listed())
	if aead := b.encryption.aead; aead != nil && b.o.SecretsKey != nil {
		m.secretsKey = aead.Seal(nil, nil, b.o.SecretsKey, []byte(key)) //nolint:gosec // the AEAD chooses a random nonce
	}
	if err := l.target.put(ctx, key, m.encode(key)); err != nil {
		return err
	}
	snapshot := *l.target.Snapshot
	snapshot.Latest = *cut
	l.target = &target{l.target.timeline, &snapshot, l.target.url}
	l.hasCut, l.cuts, l.next = true, append(l.cuts, m.listed()), b.survey
	return nil
}
