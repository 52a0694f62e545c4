package tiers

import (
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
)

// Status is one node's view of object storage.
type Status struct {
	// URL is the cluster's bucket, "" if there is none. Timeline is the prefix of new objects.
	URL      string
	Timeline uint64
	// Former lists the earlier timelines that hold live objects. It may have duplicates.
	Former []uint64
	// NextURL is the bucket that this node or a pending change asks for instead, or "". Confirmed
	// lists the nodes that have accepted it, and ChangeErr says why this node has not.
	NextURL   string
	Confirmed []record.NodeID
	ChangeErr error
	// Err says why this node cannot use the bucket, and FailingFor for how long. AppendedMeanwhile
	// counts the bytes that the node has appended to its log in that time.
	Err               error
	FailingFor        time.Duration
	AppendedMeanwhile uint64
	// Silence is bucket.ErrSilent while calls hang, and otherwise nil. It takes precedence as Err.
	Silence error
	// DeleteErr says why released objects could not be deleted in the last round.
	DeleteErr error
	// Usage leaves out the shards in Unknown: the remote ones that have not answered a recent RenewUsage.
	Usage
	Unknown []record.ShardID
	// Uploading counts the uploads in progress. The other counters cover the time since the node
	// started.
	Uploading                                                     int
	UploadedObjects, UploadedBytes, FailedUploads, DeletedObjects int64
	// Slowed is for how long producers had to wait because they outran the uploads.
	Slowed time.Duration
}

// Usage says how much data is tiered. It is at most about a second old.
type Usage struct {
	// Objects and Bytes cover the live objects of all shards; Released counts the objects that
	// wait to be deleted.
	Objects, Bytes, Released int64
	// WaitingBytes is the size of the records that are not tiered yet, in the tiered partitions that
	// this node leads.
	WaitingBytes int64
}

// Status returns this node's view. It does no I/O.
func (t *Tiers) Status() Status { return t.status(true) }

// status is Status, optionally for the local shards alone.
func (t *Tiers) status(withRemote bool) Status {
	setting := t.setting()
	s := Status{URL: setting.URL, Timeline: setting.Timeline, Slowed: t.slowdown.waited()}
	if t.wantsOther(setting) {
		s.NextURL = t.opts.URL
	}
	if c := setting.Pending; c != nil && (s.NextURL == "" || s.NextURL == c.URL) {
		s.NextURL, s.Confirmed = c.URL, c.Confirmed
	}
	for _, w := range t.allWorkers() {
		sum := atomicptr.Load(&w.summary)
		if withRemote && w.shard.Remote() && s.URL != "" {
			last := atomicptr.Load(&w.remote)
			if last == nil || t.node.Clock.Mono()-last.at > usageAge {
				s.Unknown = append(s.Unknown, w.shard.ID())
				continue
			}
			sum = &last.summary
		}
		u := &sum.usage
		s.Former = append(s.Former, sum.former(s.Timeline)...)
		s.Usage = Usage{s.Objects + u.Objects, s.Bytes + u.Bytes, s.Released + u.Released, s.WaitingBytes + u.WaitingBytes}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	l, q := &t.location, &t.uploads
	s.Err = l.err
	if s.Err != nil {
		s.FailingFor = t.node.Clock.Mono() - l.failingSince
		s.AppendedMeanwhile = t.store.Stats().Appended.Load() - l.appendedBefore
	}
	if waited, err := t.silence(); err != nil {
		s.Err, s.Silence, s.FailingFor = err, err, max(s.FailingFor, waited)
	}
	s.ChangeErr, s.DeleteErr, s.DeletedObjects = l.changeErr, t.deletes.err, t.deletes.objects
	s.Uploading, s.UploadedObjects, s.UploadedBytes, s.FailedUploads = q.active, q.objects, q.bytes, q.failures
	return s
}

// Explain adds to an error why the cluster has no bucket. URL must be "".
func (s *Status) Explain(err error) error {
	switch {
	case s.NextURL == "":
		return fmt.Errorf("%w, because tier.url is not set", err)
	case s.ChangeErr != nil:
		return fmt.Errorf("%w, because tier.url is not in effect yet: %w", err, s.ChangeErr)
	}
	return fmt.Errorf("%w, because tier.url is not in effect yet; 'polylog tier status' says what is missing", err)
}
