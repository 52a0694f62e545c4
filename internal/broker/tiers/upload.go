package tiers

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/tier"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/store"
	"github.com/polylog-mq/polylog/internal/store/bucket"
)

// waitingRecords is the leader's state for a partition with records that are not tiered yet.
type waitingRecords struct {
	// since is when the leader first saw the records, on the monotonic clock.
	since time.Duration
	// busy is set while an upload is queued or in progress.
	busy  bool
	retry backoff
}

// uploadQueue holds a node's uploads. A partition has at most one, so the partitions take turns.
type uploadQueue struct {
	queued []*upload
	active int
	// notBefore is when Options.UploadRate allows the next upload, on the monotonic clock.
	notBefore time.Duration
	// objects, bytes and failures count since the node started.
	objects, bytes, failures int64
}

// upload is the upload of one object. Its steps run one after the other.
type upload struct {
	worker    *worker
	partition *shard.Partition
	// setting is the cluster's setting when the upload started.
	setting *tier.Setting
	object  tier.Object
	data    []byte
}

// uploadRange returns the offsets of a partition that may be uploaded; ok is false if there are
// none.
func uploadRange(p *shard.Partition, how topic.Tiering) (from, limit record.Offset, ok bool) {
	st := p.LastReplica().State()
	if p.Replica() == nil || st == nil || !how.Upload || st.Settings().Compact {
		return 0, 0, false
	}
	from, limit = max(p.LastReplica().TieredEnd(), st.LogStart()), st.LastStable()
	return from, limit, from < limit && from >= st.Compaction().Below
}

// considerUpload queues an upload if one is due, and returns the bytes that are not tiered yet.
func (w *worker) considerUpload(p *shard.Partition, how topic.Tiering) (bytes int64) {
	t, r := w.tiers, w.waiting[p]
	from, limit, ok := uploadRange(p, how)
	if !ok {
		if r != nil && !r.busy {
			delete(w.waiting, p)
		}
		return 0
	}
	now := t.node.Clock.Mono()
	if r == nil {
		r = &waitingRecords{since: now}
		w.waiting[p] = r
	}
	b := backlog{bytes: t.store.LocalBytes(p.ID(), from, limit), waited: now - r.since, diskShort: w.conditions.diskShort}
	if st := p.LastReplica().State(); st.Settings().Lease != "" && !st.KeepsSettled() {
		b.queue, b.tieredBytes = true, p.LastReplica().TieredBytes()
	}
	if !r.busy && now >= r.retry.at && b.due(how, int64(t.opts.ObjectBytes)) {
		r.busy = true
		t.mu.Lock()
		t.uploads.queued = append(t.uploads.queued, &upload{worker: w, partition: p})
		t.mu.Unlock()
		t.startUploads()
	}
	return b.bytes
}

// backlog describes the records of a partition that are not tiered yet.
type backlog struct {
	bytes     int64
	waited    time.Duration
	diskShort bool
	// queue is set if the records are deleted once they are settled. tieredBytes is then the size
	// of the partition's objects.
	queue       bool
	tieredBytes int64
}

// due reports whether the records should be uploaded now. Each object costs a request and memory
// in the index, so a small one needs a reason.
func (b *backlog) due(how topic.Tiering, objectBytes int64) bool {
	full, worthwhile := b.bytes >= objectBytes, b.bytes >= objectBytes/smallObjectShare
	switch {
	case how.LocalMs >= 0 && b.waited >= retentionWait && b.waited.Milliseconds() >= how.LocalMs:
		return true
	case how.LocalBytes >= 0 && b.bytes > how.LocalBytes && (worthwhile || b.waited >= retentionWait):
		return true
	case b.queue: // most messages are settled before an upload would be of any use
		return full && (b.diskShort || b.bytes+b.tieredBytes > queueBacklogObjects*objectBytes)
	}
	return full || worthwhile && (b.diskShort || b.waited >= smallObjectWait)
}

// startUploads starts as many of the queued uploads as the limits allow.
func (t *Tiers) startUploads() {
	limit := maxUploads
	if memory := t.node.Health().Memory.Limit; memory > 0 {
		limit = int(min(max(memory/uploadMemory, 1), maxUploads))
	}
	short := t.diskShort()
	for u := t.nextUpload(limit, short); u != nil; u = t.nextUpload(limit, short) {
		u.worker.shard.Post(u.export)
	}
}

func (t *Tiers) nextUpload(limit int, diskShort bool) *upload {
	t.mu.Lock()
	defer t.mu.Unlock()
	s, q := t.setting(), &t.uploads
	if len(q.queued) == 0 || q.active >= limit || !t.mayUpload(s) || !diskShort && t.node.Clock.Mono() < q.notBefore {
		return nil
	}
	u := q.queued[0]
	q.queued[0], q.queued = nil, q.queued[1:]
	q.active++
	u.setting = s
	return u
}

// export reads the object from the local disk. It runs on the loop.
func (u *upload) export() {
	w, t, p := u.worker, u.worker.tiers, u.partition
	from, limit, ok := uploadRange(p, w.conditions.tieringOf(p))
	if !ok || !w.shard.Leads() || t.node.Closed() {
		u.finish(nil)
		return
	}
	t.background(putTimeout, func(context.Context) {
		data, o, err := t.store.Export(p.ID(), from, limit, t.opts.ObjectBytes)
		u.data = data
		u.object = tier.Object{
			Timeline: u.setting.Timeline, Partition: p.ID(),
			First: o.First, Last: o.Last, MaxTime: o.MaxTime, LastID: o.LastID, Size: o.Size, HasMarkers: o.HasMarkers,
		}
		if err == nil {
			u.object.Name, err = t.randomName()
		}
		w.shard.Post(func() { u.begin(err) })
	})
}

// begin logs the object's name, given the result of the export. It runs on the loop.
func (u *upload) begin(err error) {
	w, o := u.worker, &u.object
	if err != nil {
		if w.waiting[u.partition].retry.pause == 0 && !expected(err) {
			w.tiers.node.Log.Warn("records cannot be read for an upload", "of", w.tiers.node.Describe(o.Partition), "err", err)
		}
		u.finish(err)
		return
	}
	w.uploading[o.Name] = true
	w.propose(&tier.Begin{Timeline: o.Timeline, Name: o.Name, Partition: o.Partition}, unlessFailed(u.finish, func() {
		if fault.On(fault.EvictBeforeAdd) {
			w.shard.Evict(u.partition, o.Last+1)
		}
		u.markTopic(unlessFailed(u.finish, func() { w.tiers.background(putTimeout, u.put) }))
	}))
}

// markTopic keeps the topic from becoming compacted, and fails if it has become so. A partition
// with objects has done that already. markTopic and done run on the loop.
func (u *upload) markTopic(done func(error)) {
	w, p := u.worker, u.partition
	if len(w.shard.TierIndex().Objects(p.ID())) > 0 {
		done(nil)
		return
	}
	cmd := &topic.MarkTiered{UUID: p.Topic().UUID, Upload: u.object.Name}
	w.tiers.metadata.ChangeTierMark(cmd, func(err error) { w.shard.Post(func() { done(err) }) })
}

// expected reports whether an export has failed because records were deleted or settled meanwhile,
// or because of damage that the store has logged.
func expected(err error) bool {
	return errors.Is(err, store.ErrOffsetOutOfRange) || errors.Is(err, store.ErrNoPartition) ||
		errors.Is(err, store.ErrNothingToExport) || store.IsReported(err)
}

// put writes the object, and logs that the bucket has it. After a failure the name is never used
// again, because the write may still take effect.
func (u *upload) put(ctx context.Context) {
	w, t := u.worker, u.worker.tiers
	b, err := t.open(u.setting.URL)
	if err == nil {
		err = RequireMarker(b, u.setting.Place).Put(ctx, u.object.Key(), u.data)
	}
	if err == nil {
		bucket.Recycle(u.data)
	}
	u.data = nil
	t.countPut(int64(u.object.Size), err)
	if err != nil {
		w.shard.Post(func() { u.finish(err) })
		return
	}
	w.propose(&tier.Add{Object: u.object}, u.finish)
}

func (t *Tiers) countPut(bytes int64, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	q := &t.uploads
	if err != nil {
		q.failures++
		t.bucketFailed(fmt.Errorf("uploading an object: %w", err))
		return
	}
	q.objects++
	q.bytes += bytes
	t.location.check.pause = 0
	if rate := t.opts.UploadRate; rate > 0 {
		// Waiting for the next tick must not lower the rate, and a short disk leaves no debt.
		now, cost := t.node.Clock.Mono(), time.Duration(bytes*int64(time.Second)/rate)
		q.notBefore = min(max(q.notBefore, now-roundInterval), now+maxUploads*cost) + cost
	}
}

// finish ends the upload. If its name is still begun, the next round aborts it. It runs on the loop.
func (u *upload) finish(err error) {
	w, t, p := u.worker, u.worker.tiers, u.partition
	delete(w.uploading, u.object.Name)
	t.mu.Lock()
	t.uploads.active--
	t.mu.Unlock()
	r, now := w.waiting[p], t.node.Clock.Mono()
	r.busy = false
	if err != nil {
		r.retry.failed(now)
	} else if u.object.Size > 0 {
		*r = waitingRecords{since: now}
		how := w.conditions.tieringOf(p)
		w.evict(p, how)
		// Only a full object follows at once. Small ones wait for the next round, and so grow.
		if from, limit, ok := uploadRange(p, how); ok && t.store.LocalBytes(p.ID(), from, limit) >= int64(t.opts.ObjectBytes) {
			w.considerUpload(p, how)
		}
	}
	t.startUploads()
}
