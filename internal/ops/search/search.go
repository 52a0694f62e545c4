package search

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/inspect"
	"github.com/polylog-mq/polylog/internal/protocol/sqs"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
)

const (
	// MaxMatches ends one part of a search, as do maxSearchBytes and maxSearchTime. The time is short, so
	// that clients can show progress and other searches get their turn.
	MaxMatches     = 100
	maxSearchBytes = 256 << 20
	maxSearchTime  = 2 * time.Second
	// maxSearchText bounds the text, the key and the id of a search, in bytes.
	maxSearchText = 4 << 10
)

// Operator performs the operations that find messages. The embedded Operator supplies the principal and the
// vhost, and decides every permission.
type Operator struct {
	*ops.Operator
	node   ops.Node
	broker *broker.Broker
}

// For returns an Operator that acts as o does. It is cheap.
func For(o *ops.Operator) *Operator { return &Operator{o, o.Node(), o.Node().Broker()} }

// Find describes a search for messages.
type Find struct {
	// Query must not be empty. With In, its ID can also be a position: PARTITION/OFFSET.
	inspect.Query
	// In is the topic, queue or stream to search, or "" for all. Partition, if not nil, narrows it.
	In        string
	Partition *int32
	// Since, if positive, leaves out the messages that were appended longer ago.
	Since time.Duration
	// Cold includes the records that only the bucket has.
	Cold bool
	// Max is the most matches to return, from 1 to MaxMatches.
	Max int
	// Cursor is that of the previous part of the same search, or "".
	Cursor string
}

// FindMessages runs one part of a search through the objects that the principal may read. It
// changes nothing. What it cannot read is listed in the result, and is no error.
func (o *Operator) FindMessages(ctx context.Context, f Find) (*apitypes.Search, error) {
	search, cursor, err := o.planSearch(&f)
	if err != nil {
		return nil, err
	}
	parts, denied, err := o.searchable(&f)
	if err != nil {
		return nil, err
	}
	sources, shared := o.searchSources(ctx, parts), o.node.Searches()
	if err := shared.Enter(ctx); err != nil {
		return nil, err
	}
	limit, cancel := o.broker.WithTimeout(context.WithoutCancel(ctx), maxSearchTime)
	defer cancel()
	before := cursor.Bytes
	search.TimeIsUp = func() bool { return limit.Err() != nil }
	found, err := func() (*inspect.Found, error) {
		defer shared.Leave()
		return search.Run(ctx, sources, cursor)
	}()
	if err != nil {
		return nil, err
	}
	shared.Requests.Add(1)
	shared.Bytes.Add(cursor.Bytes - before)
	shared.Matches.Add(int64(len(found.Matches)))
	out := &apitypes.Search{
		Matches: []apitypes.Match{}, Unsearched: []apitypes.Unsearched{},
		Records: cursor.Records, Bytes: cursor.Bytes, Remaining: found.Remaining, Undecoded: cursor.Undecoded,
		Opaque: apitypes.Opaque(found.Opaque),
	}
	if !found.Done {
		out.Cursor = cursor.String()
	}
	facts := o.gatherFacts(ctx, found)
	for i := range found.Matches {
		out.Matches = append(out.Matches, describeMatch(&found.Matches[i]))
		o.addState(&out.Matches[i], &found.Matches[i], facts)
	}
	for i := range found.Unsearched {
		out.Unsearched = append(out.Unsearched, describeUnsearched(&found.Unsearched[i]))
		o.addRemovals(&out.Unsearched[i], &found.Unsearched[i], facts, cursor.Since)
	}
	if f.Cursor == "" {
		out.Unsearched = append(out.Unsearched, denied...)
	}
	return out, nil
}

// planSearch checks a search. If that names a position, it sets f.Partition.
func (o *Operator) planSearch(f *Find) (*inspect.Search, *inspect.Cursor, error) {
	f.Text = strings.TrimSpace(f.Text)
	switch _, err := inspect.ParseFilter(f.Text); {
	case f.Query == inspect.Query{}:
		return nil, nil, ops.Errorf(ops.Invalid, "say what to find: a text, a key or an id")
	case max(len(f.Text), len(f.Key), len(f.ID)) > maxSearchText:
		return nil, nil, ops.Errorf(ops.Invalid, "the text, key or id to find has at most %d bytes", maxSearchText)
	case err != nil:
		return nil, nil, ops.Errorf(ops.Invalid, "%w", err)
	case f.Since < 0:
		return nil, nil, ops.Errorf(ops.Invalid, "the period to search must not be negative")
	case f.Partition != nil && f.In == "":
		return nil, nil, ops.Errorf(ops.Invalid, "a partition needs the name of its topic")
	}
	s := &inspect.Search{
		Broker:     o.broker,
		Schemas:    &o.node.Searches().Schemas,
		Query:      f.Query,
		Cold:       f.Cold,
		MaxMatches: f.Max,
		MaxBytes:   maxSearchBytes,
	}
	if partition, offset, ok := parsePosition(f.ID); ok && f.In != "" && f.Text == "" && f.Key == "" {
		f.Partition, s.Offset = &partition, &offset
	}
	cursor := &inspect.Cursor{}
	if f.Cursor != "" {
		var err error
		if cursor, err = inspect.ParseCursor(f.Cursor); err != nil {
			return nil, nil, ops.Errorf(ops.Invalid, "%w", err)
		}
	} else if f.Since > 0 {
		cursor.Since = max(o.node.Meter().Now().Add(-f.Since).UnixMilli(), 0)
	}
	return s, cursor, nil
}

// parsePosition parses PARTITION/OFFSET.
func parsePosition(text string) (partition int32, offset record.Offset, ok bool) {
	before, after, _ := strings.Cut(text, "/")
	p, errPartition := strconv.ParseUint(before, 10, 31)
	o, errOffset := strconv.ParseUint(after, 10, 62)
	return int32(p), record.Offset(o), errPartition == nil && errOffset == nil
}

// searchable returns the partitions to search, and the objects that the principal may see but cannot read.
func (o *Operator) searchable(f *Find) (parts []*queues.Queue, denied []apitypes.Unsearched, err error) {
	if f.In == "" {
		for t := range o.broker.Metadata.TopicsOf(o.Tenant) {
			if o.Authorize(access.Consume, access.Topic, t.Name) == nil {
				parts = append(parts, o.broker.QueuesOf(o.Tenant, t.Name)...)
			} else if o.Authorize(access.Describe, access.Topic, t.Name) == nil {
				denied = append(denied, apitypes.Unsearched{
					Name:      t.Name,
					Partition: -1,
					To:        -1,
					Reason:    apitypes.UnsearchedDenied,
					Detail:    "you may not read it",
				})
			}
		}
		return parts, append(denied, o.unsearchedTrash()...), nil
	}
	if err := o.Authorize(access.Consume, access.Topic, f.In); err != nil {
		return nil, nil, err
	}
	parts = o.broker.QueuesOf(o.Tenant, f.In)
	switch {
	case len(parts) == 0:
		return nil, nil, ops.Errorf(ops.NotFound, "no topic, queue or stream '%s' in vhost '%s'", f.In, o.Tenant)
	case f.Partition == nil:
		return parts, nil, nil
	case *f.Partition < 0 || int(*f.Partition) >= len(parts):
		return nil, nil, ops.Errorf(ops.NotFound, "'%s' has no partition %d", f.In, *f.Partition)
	}
	return parts[*f.Partition:][:1], nil, nil
}

// unsearchedTrash lists the vhost's objects in the trash, which only an administrator may know of.
func (o *Operator) unsearchedTrash() (trashed []apitypes.Unsearched) {
	if o.RequireAdministrator() != nil {
		return nil
	}
	for _, t := range o.broker.Metadata.Trash() {
		if shard.TenantKey(t.Tenant) == shard.TenantKey(o.Tenant) {
			trashed = append(trashed, apitypes.Unsearched{
				Name:      t.Name,
				Partition: -1,
				To:        -1,
				Reason:    apitypes.UnsearchedTrashed,
				Detail:    "it is in the trash; 'polylog trash restore' brings it back",
			})
		}
	}
	return trashed
}

// searchSources finds the current extents of partitions. If a shard has no leader, this node's
// replica is searched as far as it goes.
func (o *Operator) searchSources(ctx context.Context, parts []*queues.Queue) []inspect.Source {
	ctx, cancel := o.broker.WithTimeout(ctx, ops.RefreshTimeout)
	defer cancel()
	sources, byShard := make([]inspect.Source, len(parts)), map[record.ShardID][]*inspect.Source{}
	for i, q := range parts {
		sources[i].Queue = q
		byShard[q.Partition().Shard()] = append(byShard[q.Partition().Shard()], &sources[i])
	}
	var all sync.WaitGroup
	for id, some := range byShard {
		all.Go(func() {
			logs := make([]*shard.Partition, len(some))
			for i, x := range some {
				logs[i] = x.Queue.Partition()
			}
			behind := ops.PassBarriers(ctx, o.broker, []record.ShardID{id})[0]
			views, err := o.viewsDespite(ctx, id, logs, behind)
			for i, x := range some {
				if err == nil {
					x.View = views[i]
				}
				if cmp.Or(behind, err) != nil {
					x.Unavailable = fmt.Errorf("shard %d does not answer", id)
				}
			}
		})
	}
	all.Wait()
	return sources
}

// viewsDespite returns the views of some partitions of one shard, whose read barrier has ended with
// the given error. A local replica needs no time to answer.
func (o *Operator) viewsDespite(ctx context.Context, id record.ShardID, logs []*shard.Partition, barrier error) ([]shard.View, error) {
	if !o.broker.Remote(id) {
		ctx = context.WithoutCancel(ctx)
	} else if barrier != nil {
		return nil, barrier
	}
	return o.broker.AwaitViews(ctx, logs, shard.Recent)
}

func describeMatch(m *inspect.Match) apitypes.Match {
	out := apitypes.Match{
		Name: m.Queue.Name(), Partition: m.Queue.Partition().Number(), Offset: int64(m.Offset), ID: m.ID, Read: m.Read,
		Written: m.Appended, Key: apitypes.BytesOf(m.Key), Value: apitypes.BytesOf(m.Value), Size: m.Size, Truncated: m.Cut,
		Decompressed: apitypes.BytesOf(m.Decompressed),
	}
	for d := range slices.Values(m.Deaths) {
		out.Path = append(out.Path, apitypes.Hop{Queue: d.Queue, Reason: d.Reason, Count: d.Count, Time: d.Time})
	}
	return out
}

func describeUnsearched(u *inspect.Unsearched) apitypes.Unsearched {
	out := apitypes.Unsearched{Partition: -1, From: int64(u.From), To: int64(u.To), Reason: string(u.Why)}
	if u.Queue != nil {
		out.Name, out.Partition = u.Queue.Name(), u.Queue.Partition().Number()
	}
	if u.To == inspect.Unbounded {
		out.To = -1
	}
	switch u.Why {
	case inspect.Removed:
		out.Detail = "removed by retention or on request"
		if inspect.IsQueue(u.Queue) {
			out.Detail = "acknowledged or removed, and freed" + retentionHint(u.Queue)
		}
	case inspect.Gaps:
		out.Detail = "some were compacted or deleted"
		if inspect.IsQueue(u.Queue) {
			out.Detail = "some were acknowledged or removed, and freed" + retentionHint(u.Queue)
		}
	case inspect.Tiered:
		out.Detail = "only in object storage, which a cold search includes"
	case inspect.Uncommitted:
		out.Detail = "behind an open transaction"
	case inspect.Unreadable:
		out.Detail = "unreadable: " + u.Err.Error()
	case inspect.Vanished:
		out.Detail = "an object was deleted during the search, or you may no longer read it"
	}
	return out
}

// retentionHint says how a queue can keep its settled messages. An SQS queue cannot: there the
// setting retention deletes the older messages that still wait.
func retentionHint(q *queues.Queue) string {
	s := q.Settings()
	if _, ofSQS := sqs.DefinitionOf(q); ofSQS || s == nil || s.Retention != 0 {
		return ""
	}
	return "; 'polylog queue alter NAME retention=24h' keeps such messages"
}
