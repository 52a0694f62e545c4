package tiers

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/state/tier"
	"github.com/polylog-mq/polylog/internal/store/bucket"
)

// This file makes sure that all nodes use the same bucket. A node that uploaded to a folder that
// only it can see would make the other nodes evict their copies.

// locationState is what this node knows about the bucket. Times are on the monotonic clock.
type locationState struct {
	// checked is the place whose marker this node has last tried to read, and err is the result or
	// a later failure of an upload. The bucket has been failing since failingSince.
	checked      tier.Place
	err          error
	failingSince time.Duration
	checking     bool
	check        backoff
	// appendedBefore is the store's count of appended bytes at failingSince.
	appendedBefore uint64
	// lost is set from the bucket's answer that it lacks the marker until the marker is read again.
	lost bool
	// slowTicks counts the consecutive ticks at which no call had succeeded for probeAfter.
	slowTicks int

	// changing is set while a step of a change of the URL runs. changeErr is the last step's result.
	changing  bool
	changeErr error
	changeAt  time.Duration
	// written is the place in which this node has written a marker in order to propose it.
	written tier.Place
}

// wantsOther reports whether this node is configured with another URL than the cluster's.
func (t *Tiers) wantsOther(s *tier.Setting) bool {
	return t.opts.URL != "" && t.opts.URL != s.URL && !t.node.Gateway && !t.opts.ReadOnly
}

// mayUpload reports whether an upload may start. A node that may confirm another URL does not
// upload, because the other place would lack the new object. The caller holds t.mu.
func (t *Tiers) mayUpload(s *tier.Setting) bool {
	l := &t.location
	confirms := s.Pending != nil && (t.opts.URL == "" || slices.Contains(s.Pending.Confirmed, t.node.ID))
	return !t.opts.ReadOnly && t.isReady() && s.URL != "" && l.checked == s.Place &&
		l.err == nil && !t.wantsOther(s) && !confirms && !l.changing
}

// keepLocal reports whether the bucket lacks the marker, or has not been asked since the start.
// Local records may then be the only copies. An outage is no reason to keep them.
func (t *Tiers) keepLocal() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.location.lost || t.location.checked.URL == ""
}

// Unreachable reports whether this node has been unable to upload for some time, so that another
// node should lead its shards.
func (t *Tiers) Unreachable() bool {
	s := t.setting()
	t.mu.Lock()
	defer t.mu.Unlock()
	l := &t.location
	return s.URL != "" && (t.wantsOther(s) || l.err != nil && t.node.Clock.Mono()-l.failingSince >= unreachableAfter)
}

// checkBucket reads the marker, if that is due. After a failure it also writes the marker again, so
// that uploads resume only when writes work.
func (t *Tiers) checkBucket() {
	place, l := t.setting().Place, &t.location
	t.mu.Lock()
	due := place.URL != "" && !l.checking && (l.checked != place || t.node.Clock.Mono() >= l.check.at)
	l.checking = l.checking || due
	write := l.err != nil
	t.mu.Unlock()
	if !due {
		return
	}
	t.background(requestTimeout, func(ctx context.Context) {
		err := t.readMarker(ctx, place)
		if err == nil && write && !t.opts.ReadOnly {
			err = t.writeMarker(ctx, place)
		}
		t.mu.Lock()
		defer t.mu.Unlock()
		l.checking, l.checked = false, place
		l.lost = errors.Is(err, ErrNoMarker) || errors.Is(err, bucket.ErrNoBucket) || l.lost && err != nil
		switch {
		case err != nil:
			t.bucketFailed(err)
		case write:
			t.node.Log.Info("object storage works again", "url", place.URL)
			l.err = nil
			fallthrough
		case l.err == nil: // otherwise an upload has failed during the check
			l.check.at = t.node.Clock.Mono() + checkInterval
		}
	})
}

// bucketFailed pauses the uploads until checkBucket succeeds. The caller holds t.mu.
func (t *Tiers) bucketFailed(err error) {
	l, now := &t.location, t.node.Clock.Mono()
	if l.err == nil && t.ctx.Err() == nil {
		l.failingSince, l.appendedBefore = now, t.store.Stats().Appended.Load()
		t.node.Log.Warn("object storage fails: records stay on the local disk until it works again", "url", l.checked.URL, "err", err)
	}
	l.err, l.lost = err, l.lost || errors.Is(err, ErrNoMarker)
	l.check.failed(now)
}

func (t *Tiers) readMarker(ctx context.Context, p tier.Place) error {
	b, err := t.open(p.URL)
	if err != nil {
		return err
	}
	return markedBucket{b, p.MarkerKey()}.check(ctx)
}

func (t *Tiers) writeMarker(ctx context.Context, p tier.Place) error {
	b, err := t.open(p.URL)
	if err != nil {
		return err
	}
	if err := b.Put(ctx, p.MarkerKey(), []byte(p.MarkerKey())); err != nil {
		return fmt.Errorf("writing %s: %w", p.MarkerKey(), err)
	}
	return nil
}

// changeLocation takes this node's next step in a change of the URL, if there is one.
func (t *Tiers) changeLocation() {
	step, l := t.nextStep(t.setting()), &t.location
	t.mu.Lock()
	if step == nil && !l.changing {
		l.changeErr = nil
	}
	// An upload in progress could add an object after the step has looked for all objects.
	due := step != nil && !l.changing && t.uploads.active == 0 && t.node.Clock.Mono() >= l.changeAt
	if due {
		l.changing, l.changeAt = true, t.node.Clock.Mono()+changeRetryPause
	}
	t.mu.Unlock()
	if !due {
		return
	}
	step(func(err error) {
		if errors.Is(err, tier.ErrStale) { // another node was faster
			err = nil
		}
		t.mu.Lock()
		defer t.mu.Unlock()
		if err != nil && l.changeErr == nil && t.ctx.Err() == nil {
			t.node.Log.Warn("tier.url is not in effect yet; the node keeps trying", "err", err)
		}
		l.changing, l.changeErr = false, err
	})
}

// nextStep returns what this node has to do about the setting, or nil.
func (t *Tiers) nextStep(s *tier.Setting) func(done func(error)) {
	c := s.Pending
	if c == nil {
		if !t.wantsOther(s) {
			return nil
		}
		return func(done func(error)) { t.propose(s, done) }
	}
	accepts := t.opts.URL == "" || t.opts.URL == c.URL
	confirmed := slices.Contains(c.Confirmed, t.node.ID)
	switch {
	case !accepts && (confirmed || c.By == t.node.ID), t.node.Clock.Now().Sub(time.UnixMilli(int64(c.At))) > changeTimeout:
		return func(done func(error)) { t.metadata.ChangeTierSetting(&tier.Cancel{Marker: c.Marker}, done) }
	case accepts && !confirmed:
		return func(done func(error)) { t.confirm(c.Place, done) }
	}
	return nil
}

// propose writes a marker to this node's URL and proposes that place, if it has all objects.
func (t *Tiers) propose(s *tier.Setting, done func(error)) {
	if bucket.AtAzureOrGoogle(t.opts.URL) && !t.node.Has(member.CloudBuckets) {
		done(fmt.Errorf("a bucket of Azure or Google needs feature level %d: finish the upgrade", member.CloudBuckets.Level()))
		return
	}
	t.requireObjects(t.opts.URL, unlessFailed(done, func() {
		t.background(requestTimeout, func(ctx context.Context) {
			place, err := t.newPlace(ctx, s)
			if err != nil {
				done(err)
				return
			}
			t.metadata.ChangeTierSetting(&tier.Propose{Place: place, Node: t.node.ID}, done)
		})
	}))
}

// newPlace writes a marker to this node's URL. Repeated attempts use the same marker.
func (t *Tiers) newPlace(ctx context.Context, s *tier.Setting) (p tier.Place, err error) {
	p = t.location.written
	if p.URL == "" { // only the running step uses the field
		p = tier.Place{URL: t.opts.URL, MarkerTimeline: s.Timeline}
		p.Marker, err = t.randomName()
		if err == nil && s.URL == "" {
			p.MarkerTimeline, err = t.randomName()
		}
		if err != nil {
			return p, err
		}
		t.location.written = p
	}
	return p, t.writeMarker(ctx, p)
}

// confirm accepts a proposed place, if this node finds the marker and all objects there.
func (t *Tiers) confirm(p tier.Place, done func(error)) {
	t.background(requestTimeout, func(ctx context.Context) {
		if err := t.readMarker(ctx, p); err != nil {
			done(err)
			return
		}
		t.requireObjects(p.URL, unlessFailed(done, func() {
			t.metadata.ChangeTierSetting(&tier.Confirm{Marker: p.Marker, Node: t.node.ID}, done)
		}))
	})
}

// requireObjects calls done(nil) if the bucket at a URL has all live objects, and no upload can
// still add one.
func (t *Tiers) requireObjects(url string, done func(error)) {
	t.verify(url, func(r *Report, err error) {
		switch {
		case err != nil:
		case len(r.Missing) > 0:
			err = fmt.Errorf("%s lacks %d of the cluster's objects, such as %s: copy everything from %s to it",
				url, len(r.Missing), r.Missing[0].Key(), t.setting().URL)
		case r.Uploading > 0:
			err = fmt.Errorf("uploads to %s are in progress: start all nodes with the new tier.url", t.setting().URL)
		}
		done(err)
	})
}

// unlessFailed returns a callback that passes an error to failed, and otherwise calls next.
func unlessFailed(failed func(error), next func()) func(error) {
	return func(err error) {
		if err != nil {
			failed(err)
			return
		}
		next()
	}
}
