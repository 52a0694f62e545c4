package brokertest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/items"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/state/item"
)

var (
	listAll = item.Operation{Kind: item.List, Range: item.Range{Max: item.Bound{Rank: -1}, Count: -1}}
	popOne  = item.Operation{Kind: item.Pop, Range: item.Range{Count: 1}}
)

// addMembers returns the operation that adds the members from <= i < to, each with 1,000 bytes.
func addMembers(from, to int, score float64) item.Operation {
	op := item.Operation{Kind: item.Add}
	for i := from; i < to; i++ {
		op.Members = append(op.Members, item.Member{Name: fmt.Sprintf("%01000d", i), Score: score})
	}
	return op
}

// onSet runs an operation, with await, and returns the members of its result.
func onSet(b *broker.Broker, await func(func(func(error))) error, k item.Key, op item.Operation) (members []item.Member, err error) {
	was, err := b.Items.Item(k, true)
	if err != nil {
		return nil, err
	}
	err = await(func(done func(error)) {
		b.Items.RunOnSet(nil, k, was, []item.Operation{op}, item.MaxResultBytes, func(results []item.Result, err error) {
			if err == nil {
				members = results[0].Members
			}
			done(err)
		})
	})
	return members, err
}

func TestSortedSetsSurvive(t *testing.T) {
	n, key := Start(t, Options{}), item.Key{Tenant: "a", Table: items.RedisTable, Name: "z"}
	createTenant(t, n, "a")
	run := func(op item.Operation) []item.Member {
		t.Helper()
		members, err := onSet(n.Broker, n.Await, key, op)
		wantErr(t, "an operation", err, nil)
		return members
	}
	for round, next := range []func() *Node{
		func() *Node { return n.Crash(false) },
		func() *Node { return n.Restart() },
		func() *Node { return n.Crash(false) },
	} {
		run(addMembers(100*round, 100*round+150, float64(-round)))
		run(popOne)
		want := run(listAll)
		n = next()
		n.Settle()
		if got := run(listAll); len(want) != 100*round+149-round || !slices.Equal(got, want) {
			t.Fatalf("round %d: %d members have become %d", round, len(want), len(got))
		}
	}
	wantErr(t, "deleting the tenant", n.Ask(func(done func(error)) { n.DeleteTenant(nil, "a", done) }), nil)
	if used, _ := n.Restart().Items.ItemMemory(); used != 0 {
		t.Errorf("the deleted tenant's set takes %d bytes", used)
	}
}

func TestSortedSetsShareTheMemoryOfItems(t *testing.T) {
	n := Start(t, Options{Broker: func(o *broker.Options) { o.Memory = func() shard.Memory { return shard.Memory{Limit: 8 * 13_000} } }})
	run := func(op item.Operation) error {
		_, err := onSet(n.Broker, n.Await, item.Key{Table: items.RedisTable, Name: "z"}, op)
		return err
	}
	putBack := addMembers(10, 11, 1)
	putBack.Flags = item.PutBack
	wantErr(t, "members that fit", run(addMembers(0, 10, 1)), nil)
	wantErr(t, "one more", run(addMembers(10, 11, 1)), broker.ErrItemsFull)
	wantErr(t, "a string", n.putItem(sizedPut(n, "s", 1000)), broker.ErrItemsFull)
	wantErr(t, "new scores", run(addMembers(0, 10, 2)), nil)
	wantErr(t, "putting back", run(putBack), nil)
	wantErr(t, "a pop", run(popOne), nil)
}

// followed makes a mirror's copies read-only.
type followed struct{ refusal error }

func (f followed) ItemRefusal(uint64) error { return f.refusal }

// copyItems runs one round of a mirror, and returns the size of the source's answer and the number of refused items.
func copyItems(t *testing.T, source *broker.Broker, f *items.Follower) (size int, refused int64) {
	t.Helper()
	sums, err := f.Sums()
	wantErr(t, "the sums", err, nil)
	sent, err := source.Items.Changes(sums, nil)
	wantErr(t, "the changes", err, nil)
	var received items.Changes
	answer := codec.AppendFields(nil, sent.Fields)
	r := codec.NewReader(answer)
	r.Fields(received.Fields)
	wantErr(t, "decoding", r.Close(), nil)
	refused, err = f.Apply(context.Background(), &received)
	wantErr(t, "applying", err, nil)
	return len(answer), refused
}

func TestMirrorsCopySortedSets(t *testing.T) {
	source, target := Running(t), Running(t)
	key, taken := item.Key{Table: items.RedisTable, Name: "z"}, item.Key{Table: items.RedisTable, Name: "taken"}
	run := func(b *broker.Broker, k item.Key, op item.Operation) []item.Member {
		members, err := onSet(b, broker.Await, k, op)
		if err != nil && !errors.Is(err, item.ErrWrongType) {
			t.Fatal(err)
		}
		return members
	}
	put := func(p item.Put) {
		was, _ := source.Items.Item(key, true)
		p.Key, p.Was = key, was.Version
		_, err := broker.AwaitValue(func(done func(*item.Item, error)) { source.Items.PutItem(nil, &p, true, done) })
		wantErr(t, "a put", err, nil)
	}
	run(source, taken, addMembers(0, 3, 1))
	run(target, taken, addMembers(5, 6, 1))
	target.Items.SetMirrors(followed{broker.ErrMirrored})
	f := target.Items.Follower(7)
	for i, step := range []struct {
		change   func()
		maxBytes int
	}{
		{func() { run(source, key, addMembers(0, 500, 1)) }, 1 << 20},
		{func() { run(source, key, popOne); run(source, key, addMembers(499, 501, 2)) }, 10_000},
		{func() { put(item.Put{Ends: 1 << 50, KeepMembers: true}) }, 3000},
		{func() { // the copy keeps its expiry time, although none of its members stays
			run(source, key, addMembers(600, 601, 3))
			run(source, key, item.Operation{Kind: item.Remove, Members: addMembers(0, 501, 0).Members})
		}, 10_000},
		{func() { put(item.Put{}) }, 3000},
		{func() { put(item.Put{Delete: true}); run(source, key, addMembers(0, 2, 1)) }, 10_000},
	} {
		step.change()
		size, refused := copyItems(t, source, f)
		want, _ := source.Items.Item(key, true)
		got, _ := target.Items.Item(key, true)
		if got == nil || got.Ends != want.Ends || got.IsSet() != want.IsSet() ||
			!slices.Equal(run(target, key, listAll), run(source, key, listAll)) {
			t.Fatalf("step %d: the copy is %+v, want %+v", i, got, want)
		}
		if size > step.maxBytes || refused != 1 || len(run(target, taken, listAll)) != 1 {
			t.Errorf("step %d: %d bytes are sent, and %d items refused", i, size, refused)
		}
	}
	_, err := onSet(target, broker.Await, key, popOne)
	wantErr(t, "popping from a copy", err, broker.ErrMirrored)
	target.Items.SetMirrors(followed{})
	if got := run(target, key, popOne); len(got) != 1 {
		t.Errorf("a pop after the promotion returns %d members", len(got))
	}
}
