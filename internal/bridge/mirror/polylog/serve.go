package polylog

import (
	"context"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/coordinator"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/kafkaconfig"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// Serve answers a request for Topics, Ends, Records, State, Items, Summary or Offsets. It works at any node, blocks, and
// changes nothing. The caller has checked that the client is an administrator. A
// malformed request gives an error that wraps codec.ErrMalformed.
func Serve(ctx context.Context, b *broker.Broker, m Mirrors, what string, request []byte) ([]byte, error) {
	s := server{b, m}
	switch what {
	case Topics:
		return answer(ctx, request, maxListed, nameFields, s.topics, describedFields)
	case Ends:
		return answer(ctx, request, maxListed, partitionFields, s.ends, endsFields)
	case Records:
		return answer(ctx, request, maxWants, wantFields, s.fetch, fetchedFields)
	case State:
		return answer(ctx, request, maxListed, idFields, s.state, stateFields)
	case Summary:
		return answer(ctx, request, 1, logsFields, s.summary, summaryFields)
	case Items:
		return answer(ctx, request, 1, itemSumsFields, s.items, changesFields)
	}
	return answer(ctx, request, 0, nameFields, s.offsets, groupFields)
}

func answer[Q, R any](
	ctx context.Context, request []byte, limit int, asked func(*codec.Fields, *Q),
	serve func(context.Context, []Q) ([]R, error), answered func(*codec.Fields, *R),
) ([]byte, error) {
	list, err := decode(request, limit, asked)
	if err != nil {
		return nil, err
	}
	results, err := serve(ctx, list)
	if err != nil {
		return nil, err
	}
	return encode(results, answered), nil
}

type server struct {
	*broker.Broker
	mirrors Mirrors
}

// topics describes the named topics, or all if there are no names. A topic that it leaves out does not exist:
// a node that lags would otherwise stop the mirror of a new topic.
func (s server) topics(ctx context.Context, names []source.Name) (list []described, err error) {
	if err := s.Metadata.AwaitDefinitionsContext(ctx); err != nil {
		return nil, err
	}
	var all []*shard.Topic
	for _, n := range names {
		all = append(all, s.Metadata.TopicOf(n.Tenant, n.Topic))
	}
	if len(names) == 0 {
		for tenant := range s.Metadata.Tenants() {
			all = slices.AppendSeq(all, s.Metadata.TopicsOf(tenant))
		}
	}
	defaults := s.Metadata.DynamicSettings().Defaults(topic.ConfigDefs())
	for _, t := range all {
		if t == nil || t.Definition != nil && t.Definition.Exclusive {
			continue
		}
		name := source.Name{Tenant: shard.TenantKey(t.Tenant), Topic: t.Name}
		d := described{name, t.UUID, int32(len(t.Partitions)), t.Config, declarationOf(t), t.Mirror.Original}
		if t.InheritsDefaults() {
			d.config = kafkaconfig.Overlay(t.Config, defaults)
		}
		list = append(list, d)
	}
	return list, nil
}

// declarationOf returns a topic's declaration. A transient queue's owner is left out, since it is a node of
// this cluster.
func declarationOf(t *shard.Topic) *topic.Declaration {
	d := &topic.Declaration{Attributes: t.Attributes, ProtocolAttributes: t.ProtocolAttributes, Lineage: t.Resharded}
	d.Created = record.LogTime(t.Created)
	if t.Settings.Lease != "" {
		d.Lease = []byte(t.Settings.Lease)
	}
	if q := t.Definition; q != nil && q.Owner != (route.Owner{}) {
		unowned := *q
		unowned.Owner = route.Owner{}
		d.Attributes = unowned.AppendTo(nil)
	}
	return d
}

// consumed reports whether only clients remove a topic's records: it is a queue, or a stream without retention.
func consumed(t *shard.Topic) bool {
	s := t.Settings
	return s.Lease != "" || t.Definition != nil && (!s.Delete || s.RetentionMs < 0 && s.RetentionBytes < 0)
}

var errUnknown = fmt.Errorf("%w at the source", broker.ErrUnknownPartition)

// find returns a partition, or nil.
func (s server) find(p source.Partition) *shard.Partition {
	if t := s.Mirrors.Topic(p.TopicID); t != nil && p.Number >= 0 && int(p.Number) < len(t.Partitions) {
		return t.Partitions[p.Number]
	}
	return nil
}

// bounds returns the partitions with their bounds. A partition that does not exist is nil.
func (s server) bounds(ctx context.Context, named []source.Partition, f shard.Freshness) ([]*shard.Partition, []shard.Bounds, error) {
	parts, bounds := make([]*shard.Partition, len(named)), make([]shard.Bounds, len(named))
	var existing []*shard.Partition
	for i, p := range named {
		parts[i] = s.find(p)
		if parts[i] != nil {
			existing = append(existing, parts[i])
		}
	}
	views, err := broker.AwaitValueContext(ctx, func(done func([]shard.View, error)) { s.Views(existing, f, done) })
	for i := 0; err == nil && i < len(parts); i++ {
		if parts[i] != nil {
			bounds[i], views = views[0].Bounds, views[1:]
		}
	}
	return parts, bounds, err
}

func (s server) ends(ctx context.Context, named []source.Partition) ([]source.Ends, error) {
	parts, bounds, err := s.bounds(ctx, named, shard.Fresh)
	list := make([]source.Ends, len(named))
	for i, b := range bounds {
		list[i] = source.Ends{Start: b.Start, Stable: b.Stable, High: b.High}
		if parts[i] == nil || parts[i].Deleted() {
			list[i].Err = errUnknown
		}
	}
	return list, err
}

// fetch reads from the partitions that have records, after waiting for some if none has.
func (s server) fetch(ctx context.Context, wants []want) ([]fetched, error) {
	list, idle, err := s.read(ctx, wants)
	if err != nil || len(idle) < len(wants) || len(wants) == 0 {
		return list, err
	}
	woken := make(chan struct{})
	w := s.NewWaiter(func() { close(woken) })
	defer w.Cancel()
	w.Wait(idle, 1, fetchWait)
	select {
	case <-woken:
	case <-ctx.Done():
		return nil, fmt.Errorf("waiting for records: %w", ctx.Err())
	}
	list, _, err = s.read(ctx, wants)
	return list, err
}

// read is fetch without waiting. It also returns the partitions that have nothing new.
func (s server) read(ctx context.Context, wants []want) (list []fetched, idle []shard.Interest, err error) {
	named := make([]source.Partition, len(wants))
	for i := range wants {
		named[i] = wants[i].Partition
	}
	parts, bounds, err := s.bounds(ctx, named, shard.Recent)
	if err != nil || len(wants) == 0 {
		return nil, nil, err
	}
	list = make([]fetched, len(wants))
	var behind []int
	for i, b := range bounds {
		list[i].Start, list[i].High, list[i].Next = b.Start, b.High, wants[i].Offset
		switch {
		case parts[i] == nil:
			list[i].err = errUnknown
		case b.High == wants[i].Offset:
			idle = append(idle, shard.Interest{Partition: parts[i], Seen: b.High})
		default:
			behind = append(behind, i)
		}
	}
	left := min(wants[0].maxBytes, maxFetchBytes)
	for n, i := range behind {
		if n == 0 || left > 0 {
			list[i].Records, list[i].err = s.Mirrors.Read(parts[i], wants[i].Offset,
				wants[i].LastEpoch, max(left/(len(behind)-n), min(left, minPartitionBytes), 1))
			left -= len(list[i].Batches)
		}
	}
	for i, p := range parts {
		list[i].consumed = p != nil && consumed(p.Topic())
	}
	return list, idle, nil
}

func (s server) state(ctx context.Context, ids [][16]byte) ([]topicState, error) {
	if err := s.Metadata.AwaitDefinitionsContext(ctx); err != nil {
		return nil, err
	}
	list := make([]topicState, len(ids))
	var parts []*shard.Partition
	for i, id := range ids {
		if t := s.Mirrors.Topic(id); t != nil {
			list[i] = topicState{declarationOf(t), make([][]byte, len(t.Partitions))}
			parts = append(parts, t.Partitions...)
		}
	}
	states, err := broker.AwaitValueContext(ctx, func(done func([][]byte, error)) { s.Mirrors.States(parts, done) })
	for i := 0; err == nil && i < len(list); i++ {
		states = states[copy(list[i].partitions, states):]
	}
	return list, err
}

// offsets returns the committed offsets of all consumer groups. Its request is empty.
func (s server) offsets(ctx context.Context, _ []source.Name) (list []source.Group, err error) {
	for _, id := range s.Shards() {
		groups, err := broker.AwaitValueContext(ctx, func(done func([]coordinator.GroupSurvey, error)) {
			s.ReadBarrier(id, func(err error) {
				if err != nil {
					done(nil, err)
				} else {
					s.Groups.SurveyGroups(id, "", done)
				}
			})
		})
		if err != nil {
			return nil, err
		}
		for i := range groups {
			g := source.Group{Name: groups[i].Group}
			for _, o := range groups[i].Offsets {
				g.Offsets = append(g.Offsets, source.Offset{Topic: o.Name, Partition: o.Partition, Offset: o.Offset, Metadata: o.Metadata})
			}
			list = append(list, g)
		}
	}
	return list, nil
}
