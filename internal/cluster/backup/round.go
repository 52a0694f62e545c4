package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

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

	// The round in progress waits for a command (logging) or for an attempt (cutting), or
	// continues with next. It began with l.target, and found l.cuts in the bucket.
	logging, cutting bool
	next             func(context.Context) error
	target           *target
	cuts             []listedCut

	cleaner
}

// lead does the next step of a round, or deletes one object.
func (b *Backup) lead(ctx context.Context, t *target) bool {
	status := b.streams[0].group.Status()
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
	case l.logging:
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
	l := b.leader
	l.logging = true
	b.meta.ChangeBackup(cmd, func(_ record.Index, err error) {
		b.rounds.later(func() {
			if b.leader != l {
				return
			}
			if l.logging = false; err == nil {
				l.next = then
			}
			b.failRound(err)
		})
	})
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
		return b.survey(ctx)
	case len(l.cuts) == 0:
		if err := t.announce(ctx); err != nil {
			return err
		}
	}
	err = b.startCut(t, l.pause)
	l.cutting = err == nil
	return err
}

// leave moves the backup, and new tiered objects, to a new timeline.
func (b *Backup) leave(t *target, reason string) error {
	id, err := newID(b.o.Rand)
	if err == nil {
		b.begin(t, id, reason+"; this cluster begins a new timeline", "old", keyOf("", t.id), "new", keyOf("", id))
	}
	return err
}

// changed reports whether this node has applied anything that no manifest holds, apart from the
// backup's own commands.
func (b *Backup) changed(s *state.Snapshot) bool {
	if s.Kept.Count == 0 || s.Kept.Sequence != s.Latest.Sequence || max(s.Requested, b.meta.LastChange()) > s.Kept.Covered {
		return true
	}
	return slices.ContainsFunc(b.streams[1:], func(x *stream) bool { return x.group.Applied() > s.Latest.Position(x.id).Index })
}

// logCut continues the round after its attempt has ended.
func (b *Backup) logCut(a *attempt) error {
	l := b.leader
	l.cutting = false
	if a.err != nil && a.done && a.phase == phaseUpload { // errNoValidBase; now every group has a base
		l.due = 0
		return nil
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
