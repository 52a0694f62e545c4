package items

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// This file has the sorted sets (ADR 29). They are spread over the shards by name, as Redis strings are.

// ErrNameTooLong refuses a sorted set's key or member that is over its limit.
var ErrNameTooLong = fmt.Errorf("a sorted set's key may have %d bytes, and a member %d", item.MaxNameLen, item.MaxValue)

// RunOnSet runs a client's operations on a sorted set, all or none, and passes done a result for each. Operations
// that only read are not logged, and are as fresh as Item. was is the set as the caller last read it, or nil, and
// maxResult bounds the results as in item.SetCommand. done runs on any goroutine, and must not block.
//
// Errors: ErrNameTooLong, and those of item.State.ApplySet and PutItem. Other clients'
// writes cause none of them. After item.ErrChanged the set has become a mirror's copy: read it again, and retry.
func (x *Items) RunOnSet(
	client shard.Client,
	k item.Key,
	was *item.Item,
	operations []item.Operation,
	maxResult int64,
	done func([]item.Result, error),
) {
	c := &item.SetCommand{Key: k, MaxResult: min(max(maxResult, 0), item.MaxResultBytes), Operations: operations}
	if !slices.ContainsFunc(operations, func(op item.Operation) bool { return op.Kind.Writes() }) {
		x.readSet(c, done)
		return
	}
	if err := x.MirrorRefusal(was); err != nil {
		done(nil, err)
		return
	}
	if was != nil {
		c.Promoted = was.Mirror
	}
	x.writeSet(client, c, done)
}

// MeasureOnSet returns the size of the results that RunOnSet would return now, and changes nothing. It blocks only
// if the shard is remote. Errors: item.ErrWrongType, and those of item.Members.Read and shard.Node.Query.
func (x *Items) MeasureOnSet(k item.Key, operations []item.Operation, maxResult int64) (item.ResultSize, error) {
	q := &sizeQuery{setQuery: setQuery{items: x, key: k, maxResult: min(max(maxResult, 0), item.MaxResultBytes), operations: operations}}
	err := x.node.AwaitQuery(x.home(k, true), q, shard.Recent)
	return q.size, err
}

// PreviewOnSet is MeasureOnSet, but returns the results.
func (x *Items) PreviewOnSet(k item.Key, operations []item.Operation, maxResult int64) ([]item.Result, error) {
	q := &setQuery{items: x, key: k, maxResult: min(max(maxResult, 0), item.MaxResultBytes), operations: operations}
	err := x.node.AwaitQuery(x.home(k, true), q, shard.Recent)
	return q.results, err
}

func (x *Items) readSet(c *item.SetCommand, done func([]item.Result, error)) {
	q := &setQuery{items: x, key: c.Key, maxResult: c.MaxResult, operations: c.Operations}
	x.node.Query(x.home(c.Key, true), q, shard.Recent, func(err error) { done(q.results, err) })
}

// writeSet proposes a command if the memory allows it.
func (x *Items) writeSet(client shard.Client, c *item.SetCommand, done func([]item.Result, error)) {
	home, began := x.home(c.Key, true), x.node.Clock.Mono()
	added, size, err := additions(c)
	if err == nil && home == record.MetadataShard { // this node does not have the catalog yet
		err = replica.ErrNotLeader
	}
	if err != nil {
		done(nil, err)
		return
	}
	x.reserveMembers(home, c.Key, added, size, func(growth int64, err error) {
		finish := func(r any, err error) {
			x.growing.Add(-growth)
			results, _ := r.([]item.Result)
			done(results, err)
		}
		x.submitReserved(&proposal{client: client, home: home, key: c.Key, command: c.AppendTo(nil), began: began, done: finish}, err)
	})
}

// additions returns the members that need room if they are new, and their size in bytes. Errors: ErrNameTooLong.
func additions(c *item.SetCommand) (added []item.Member, size int64, err error) {
	if len(c.Name) > item.MaxNameLen {
		return nil, 0, ErrNameTooLong
	}
	for i := range c.Operations {
		op := &c.Operations[i]
		if op.Kind != item.Add || op.Flags&(item.OnlyExisting|item.PutBack) != 0 {
			continue
		}
		for _, m := range op.Members {
			if len(m.Name) > item.MaxValue {
				return nil, 0, ErrNameTooLong
			}
			size += m.Size()
		}
		added = append(added, op.Members...)
	}
	return added, size, nil
}

// reserveMembers is reserve for members of a set, in a local or remote shard. It assumes that they are new, and
// looks them up only if there is no room for that.
func (x *Items) reserveMembers(home record.ShardID, k item.Key, added []item.Member, size int64, done func(growth int64, err error)) {
	decided := func(growth int64, refusal error) {
		if !errors.Is(refusal, ErrFull) && !errors.Is(refusal, shard.ErrMemoryLow) {
			done(growth, refusal)
			return
		}
		lookup := &item.SetCommand{Key: k, MaxResult: item.MaxResultBytes, Operations: []item.Operation{{Kind: item.Scores, Members: added}}}
		x.readSet(lookup, func(results []item.Result, err error) {
			if err == nil && !slices.ContainsFunc(results[0].Members, func(m item.Member) bool { return math.IsNaN(m.Score) }) {
				refusal = nil
			}
			done(0, refusal)
		})
	}
	// No item has the empty key, so all of the size counts as growth.
	switch {
	case size == 0:
		done(0, nil)
	case x.isLocal(home):
		decided(x.reserve(home, item.Key{}, size))
	default:
		x.askForRoom(home, item.Key{}, size, func(err error) { decided(0, err) })
	}
}

// applySet is Apply for an item.SetCommand.
func (c *component) applySet(now record.LogTime, payload []byte, local *shard.Command) error {
	cmd, err := item.DecodeSetCommand(payload)
	if err != nil {
		return fmt.Errorf("%w: %w", shard.ErrBody, err)
	}
	c.mu.Lock()
	results, err := c.state.ApplySet(now, cmd)
	c.mu.Unlock()
	if local != nil {
		local.Result, local.Err = results, err
	}
	return nil
}

// setQuery runs operations on a sorted set without changing it.
type setQuery struct {
	items      *Items
	key        item.Key
	maxResult  int64
	operations []item.Operation

	results []item.Result
}

func (*setQuery) Kind() shard.QueryKind   { return shard.QuerySortedSet }
func (q *setQuery) Reply(f *codec.Fields) { resultsFields(f, &q.results) }

func (q *setQuery) Request(f *codec.Fields) {
	keyFields(f, &q.key)
	codec.Int(f, &q.maxResult)
	f.Require(q.maxResult <= item.MaxResultBytes, "limit of the results")
	codec.Value(f, &q.operations, item.AppendOperations, item.ReadOperations)
}

func (q *setQuery) Answer(s *shard.Shard, done func(error)) {
	c, now := q.items.component(s.ID()), q.items.now()
	c.mu.RLock()
	i, members := c.state.Get(q.key), c.state.Members(q.key)
	c.mu.RUnlock()
	if !i.Live(now) {
		members = item.Members{}
	} else if !i.IsSet() {
		done(item.ErrWrongType)
		return
	}
	var err error
	q.results, err = members.Read(q.operations, q.maxResult)
	done(err)
}

// sizeQuery is a dry run of any operations, and replies only with the size of their results.
type sizeQuery struct {
	setQuery
	size item.ResultSize
}

func (*sizeQuery) Kind() shard.QueryKind { return shard.QuerySortedSetSize }

func (q *sizeQuery) Reply(f *codec.Fields) {
	codec.Int(f, &q.size.Members)
	codec.Int(f, &q.size.NameBytes)
}

func (q *sizeQuery) Answer(s *shard.Shard, done func(error)) {
	q.setQuery.Answer(s, func(err error) {
		q.size, q.results = item.SizeOfResults(q.results), nil
		done(err)
	})
}

func resultsFields(f *codec.Fields, results *[]item.Result) {
	codec.List(f, results, shard.AnyLength, func(f *codec.Fields, r *item.Result) {
		codec.Int(f, &r.N)
		codec.Value(f, &r.Members, item.AppendMembers, item.ReadMembers)
	})
}

// SortedSet describes a sorted set.
type SortedSet struct {
	item.Key
	item.Item
}

// SortedSets returns the sorted sets of all tenants, in no order. It blocks. Errors: those of shard.Node.Query.
func (x *Items) SortedSets() (all []SortedSet, err error) {
	replies, err := awaitEach(x.node, x.node.Shards(), func() *setsQuery { return &setsQuery{items: x} })
	for _, q := range replies {
		all = append(all, q.found...)
	}
	return all, err
}

// LocalSets returns the number of sorted sets in this node's replicas, the number of their members, and the size
// of the largest set in bytes.
func (x *Items) LocalSets() (sets, members, largest int64) {
	for _, id := range x.node.Shards() {
		for _, s := range x.component(id).sets(x.now()) {
			sets, members, largest = sets+1, members+s.Set.Len, max(largest, s.Set.Bytes)
		}
	}
	return sets, members, largest
}

func (c *component) sets(now record.LogTime) (found []SortedSet) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	c.state.EachSet(func(k item.Key, i *item.Item) {
		if i.Live(now) {
			found = append(found, SortedSet{k, *i})
		}
	})
	return found
}

// setsQuery asks for the sorted sets of one shard, without their members.
type setsQuery struct {
	items *Items
	found []SortedSet
}

func (*setsQuery) Kind() shard.QueryKind { return shard.QuerySortedSets }
func (*setsQuery) Request(*codec.Fields) {}

func (q *setsQuery) Reply(f *codec.Fields) {
	codec.List(f, &q.found, item.MaxItems, func(f *codec.Fields, s *SortedSet) {
		keyFields(f, &s.Key)
		itemFields(f, &s.Item)
	})
}

func (q *setsQuery) Answer(s *shard.Shard, done func(error)) {
	q.found = q.items.component(s.ID()).sets(q.items.now())
	done(nil)
}

// submitReserved submits a proposal after the reservation of its memory, unless that has ended with a refusal, or the
// client has gone meanwhile.
func (x *Items) submitReserved(p *proposal, refusal error) {
	switch {
	case refusal != nil:
		p.done(nil, refusal)
	case x.node.Abandoned(p.client, p.began):
		p.done(nil, shard.UnavailableError(false))
	default:
		x.submit(p)
	}
}
