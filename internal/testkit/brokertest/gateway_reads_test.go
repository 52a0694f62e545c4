package brokertest

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/coordinator"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/redisgroups"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/group"
	"github.com/polylog-mq/polylog/internal/state/item"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// The test node runs background work and hands messages over at once, so that the reads of a remote
// Log return without any step.

// both is one partition's handles at the node with the data and at its gateway.
type both struct{ local, remote *shard.Partition }

func createAtBoth(n, g *Node, name string, config ...metadata.Config) both {
	remote := g.Create(name, 1, config...).Partitions[0]
	g.Advance(time.Second)
	return both{n.Metadata.Topic(name).Partitions[0], remote}
}

// same fails the test unless a function has the same result at both nodes, and returns that result.
func same[T any](t *testing.T, what string, p both, read func(*shard.Log) (T, error)) (T, error) {
	t.Helper()
	var results [2]T
	var errs [2]error
	for i, handle := range []*shard.Partition{p.local, p.remote} {
		log, err := handle.Log()
		if err != nil {
			t.Fatal(err)
		}
		results[i], errs[i] = read(log)
	}
	if !reflect.DeepEqual(results[0], results[1]) || !errors.Is(errs[1], errs[0]) {
		t.Errorf("%s: %+v (%v) at the gateway, %+v (%v) at the replica", what, results[1], errs[1], results[0], errs[0])
	}
	return results[1], errs[1]
}

// entriesFrom reads a log to its end in small steps.
func entriesFrom(from record.Offset) func(*shard.Log) ([]string, error) {
	return func(log *shard.Log) (all []string, err error) {
		var res shard.Result
		for at, end := from, log.LastStable(); at < end && err == nil; res.Release() {
			at, err = log.Entries(&res, at, end, 100, func(id record.EntryID, r *record.Record) error {
				all = append(all, fmt.Sprintf("%s %d %v", r.Value, r.Offset, id))
				return nil
			})
		}
		return all, err
	}
}

func (n *Node) redisCommand(p *shard.Partition, c redisstream.Command) {
	n.tb.Helper()
	if err := n.Ask(func(done func(error)) { n.RedisGroups.Propose(nil, p, nil, c, func(_ any, err error) { done(err) }) }); err != nil {
		n.tb.Fatalf("%T: %v", c, err)
	}
}

func TestGatewayReadsWhatAReplicaReads(t *testing.T) {
	n, g := withGateway(t)
	p := createAtBoth(n, g, "t")
	n.MustAppend(p.local, At(1000, "trimmed", "a"))
	for _, commit := range []bool{false, true} {
		x := n.transactor("tx")
		n.must(x.write(p.local, 0, "commit="+strconv.FormatBool(commit)))
		n.end(x, commit)
		n.Advance(time.Second)
	}
	deleted := n.MustAppend(p.local, At(2000, "deleted", string(make([]byte, 100_000))))
	n.redisCommand(p.local, &redisstream.Delete{
		In:      redisstream.In{Partition: p.local.ID()},
		Entries: []redisstream.Run{{Offset: deleted, N: 1}},
	})
	n.must(n.transactor("open").write(p.local, 0, "open"))
	p.local.DeleteRecords(nil, 1, func(record.Offset, error) {})
	n.Settle()

	if all, _ := same(t, "entries", p, entriesFrom(1)); len(all) != 3 {
		t.Errorf("%d entries, want a, commit=true and the large one", len(all))
	}
	if _, err := same(t, "trimmed entries", p, entriesFrom(0)); !errors.Is(err, broker.ErrOffsetOutOfRange) {
		t.Errorf("a read below the log start offset: %v", err)
	}
	b, _ := same(t, "bounds", p, func(l *shard.Log) (shard.Bounds, error) { return l.Bounds(), nil })
	if b.Start != 1 || b.Stable != b.High-1 {
		t.Errorf("bounds %+v", b)
	}
	same(t, "a search by time", p, func(l *shard.Log) (shard.TimeOffset, error) { return l.OffsetForTime(1500, l.LastStable()) })
	later := record.EntryID{Time: record.LogTime(n.Clock.Now().UnixMilli() - 1500)}
	same(t, "a search by id", p, func(l *shard.Log) (record.Offset, error) { return l.FindID(later, l.LastStable()) })
	for _, request := range []shard.CountRequest{{From: []record.Offset{0, 3}, Keep: new(int64(1))}, {Exclude: true}} {
		same(t, "a count", p, func(l *shard.Log) (shard.EntryCount, error) { return l.Partition().CountEntries(request, nil) })
	}
	oversize, _ := same(t, "a read with MaxBatch", p, func(l *shard.Log) (int, error) {
		res := shard.Result{MaxBatch: 1000}
		defer res.Release()
		_, err := l.Read(&res, deleted+1, l.LastStable(), 1)
		return res.Oversize, err
	})
	if oversize < 100_000 {
		t.Errorf("Oversize is %d", oversize)
	}
	local, _ := n.QueueOf(p.local).AppendTime(1)
	if at, err := g.QueueOf(p.remote).AppendTime(1); at == 0 || at != local {
		t.Errorf("the append time is %d, %v", at, err)
	}
}

func TestGatewayViewSkipsWhatIsTrimmedMeanwhile(t *testing.T) {
	n, g := withGateway(t)
	p := createAtBoth(n, g, "t")
	n.MustAppend(p.local, Batch("a", "b", "c"))
	log, err := p.remote.Log()
	if err != nil {
		t.Fatal(err)
	}
	v := log.View()
	defer v.Release()
	p.local.DeleteRecords(nil, 2, func(record.Offset, error) {})
	n.Settle()
	if next, err := v.Entries(new(shard.Result), 0, 100, nil); next != 2 || err != nil {
		t.Errorf("the view continues at %d: %v", next, err)
	}
}

func TestGatewayWaitsForRecords(t *testing.T) {
	n, g := withGateway(t)
	p := createAtBoth(n, g, "t")
	log, err := p.remote.Log()
	if err != nil {
		t.Fatal(err)
	}
	woken := 0
	w := g.NewWaiter(func() { woken++ })
	step := func(what string, want int, change func()) {
		t.Helper()
		w.Cancel()
		w.Wait([]shard.Interest{{Partition: p.remote, Seen: log.LastStable(), Stable: true}}, 1, time.Hour)
		g.Advance(time.Minute) // many times the leader's limit for one wait
		change()
		g.Settle()
		if woken != want {
			t.Fatalf("after %s the waiter has woken %d times, want %d", what, woken, want)
		}
	}
	step("an append", 1, func() { n.MustAppend(p.local, Batch("a")) })
	x := n.transactor("tx")
	step("a write in a transaction", 1, func() { n.must(x.write(p.local, 0, "b")) })
	step("its commit", 2, func() { n.end(x, true) })
	if log.LastStable() != 3 {
		t.Errorf("the last stable offset is %d", log.LastStable())
	}
	step("a trim", 3, func() { p.local.DeleteRecords(nil, 1, func(record.Offset, error) {}) })
	step("the deletion", 4, func() { wantErr(t, "deleting", n.Delete("t"), nil) })
}

func TestGatewayNeverTakesSilenceForEmpty(t *testing.T) {
	n, g := withGateway(t)
	seen, unseen := createAtBoth(n, g, "seen"), createAtBoth(n, g, "unseen")
	n.MustAppend(seen.local, Batch("a"))
	views := func(p *shard.Partition, f shard.Freshness) (high record.Offset, err error) {
		err = errNoAnswer
		g.Views([]*shard.Partition{p}, f, func(all []shard.View, failure error) {
			err = failure
			if err == nil {
				high = all[0].High
			}
		})
		g.Advance(15 * time.Second)
		return high, err
	}
	if high, err := views(seen.remote, shard.Fresh); high != 1 || err != nil {
		t.Fatalf("high watermark %d: %v", high, err)
	}
	n.Halt()
	_, pending := views(seen.remote, shard.Recent) // asked before the gateway knows of the loss
	if high, err := views(seen.remote, shard.Cached); high != 1 || err != nil {
		t.Errorf("the cached high watermark is %d: %v", high, err)
	}
	failures := map[string]error{"a pending view": pending}
	_, failures["a view that is not cached"] = views(unseen.remote, shard.Cached)
	_, failures["the log"] = seen.remote.Log()
	_, failures["a count"] = seen.remote.CountEntries(shard.CountRequest{}, nil)
	_, failures["a Redis group"] = g.RedisGroups.Find(seen.remote, []byte("g"))
	_, failures["an item"] = g.Items.Item(item.Key{Table: "t", Name: "k"}, true)
	_, failures["the number of items"] = g.Items.CountItems("", "t")
	_, _, failures["a reader"] = g.QueueOf(seen.remote).Browse(0).FillWithin(1000)
	failures["deleting a tenant's items"] = g.Ask(func(done func(error)) { g.Items.DeleteItemsOf("tenant", done) })
	failures["a share group"] = g.Ask(func(done func(error)) {
		g.Groups.WhileShareGroupEmpty(shard.NoClient, "g", coordinator.KeepGroup, func(finished func(error)) { finished(nil) }, done)
	})
	for _, err := range g.Items.ItemsFrom("", "t", 0) {
		failures["a scan"] = err
	}
	for what, err := range failures {
		wantErr(t, what, err, broker.ErrUnavailable)
	}
}

func TestGatewaySurveysGroups(t *testing.T) {
	n, g := withGateway(t)
	p := createAtBoth(n, g, "t")
	n.MustAppend(p.local, Batch("a", "b"))
	n.redisCommand(p.local, &redisstream.Create{
		In: redisstream.In{Partition: p.local.ID(), Group: "\xff"},
		At: redisstream.Position{Read: -1},
	})
	n.RedisGroups.Group(p.local, []byte("\xff")).Deliver(nil, &redisgroups.Delivery{
		Consumer: "c", Most: 1, Each: func(record.EntryID, *record.Record) bool { return true }, Done: func(redisstream.Taken, error) {},
	})
	commit := &group.Commit{Group: "kafka", Generation: -1, Topics: []group.CommitTopic{
		{Topic: p.local.Topic().ID, Name: "t", Partitions: []group.CommitPartition{{Offset: 1, Epoch: -1}}},
	}}
	wantErr(t, "a commit", g.Ask(func(done func(error)) { g.Groups.ResetOffsets(nil, commit, done) }), nil)
	survey := func(at *Node, p *shard.Partition) (found []string) {
		for _, id := range at.Shards() {
			at.Groups.SurveyGroups(id, "", func(all []broker.GroupSurvey, err error) {
				for _, s := range all {
					found = append(found, fmt.Sprintf("%+v %v", s, err))
				}
			})
			at.Settle()
		}
		what := redisgroups.Selection{AllGroups: true, Consumers: true, Idle: true, MaxEntries: 9, MaxTotal: 9}
		at.RedisGroups.Inspect(p, what, func(info *redisgroups.StreamInfo, err error) {
			x := info.Groups[0]
			found = append(found, fmt.Sprint(info.Ends, info.State, x.Name, x.Position,
				x.Last, x.IdleSince, x.Entries[0].Owner, x.Consumers[0].Seen, err))
		})
		at.Settle()
		at.RedisGroups.Partitions(at.Shards(), func(all []*shard.Partition, err error) {
			found = append(found, fmt.Sprint(slices.Index(all, p), err))
		})
		at.Settle()
		return found
	}
	if want, got := survey(n, p.local), survey(g, p.remote); len(want) != 3 || !slices.Equal(got, want) {
		t.Errorf("at the gateway:\n%q\nat the replica:\n%q", got, want)
	}
}

func TestGatewayScansAndDeletesItems(t *testing.T) {
	n, g := withGateway(t)
	createTenant(t, n, "tenant")
	putItems(t, n, "tenant", 300)
	var positions []item.Position
	for p, err := range g.Items.ItemsFrom("tenant", "t", 0) {
		wantErr(t, "a scan", err, nil)
		positions = append(positions, p.Position)
	}
	if len(slices.Compact(positions)) != 300 || !slices.IsSortedFunc(positions, item.Position.Compare) || countItems(g, "tenant") != 300 {
		t.Errorf("the gateway lists %d items and counts %d, want 300 in order", len(positions), countItems(g, "tenant"))
	}
	g.DeleteTenant(nil, "tenant", func(err error) { wantErr(t, "deleting the tenant", err, nil) })
	g.Advance(5 * time.Second)
	if countItems(n, "tenant") != 0 {
		t.Errorf("%d items of the deleted tenant are left", countItems(n, "tenant"))
	}
}

func TestGatewayKeepsToTheLeadersItemLimit(t *testing.T) {
	const size = 10_000
	n := Start(t, Options{Broker: func(o *broker.Options) {
		o.Memory = func() shard.Memory { return shard.Memory{Limit: 8 * (size + size/2)} }
	}})
	g := n.AddGateway()
	wantErr(t, "the first item", g.putItem(sizedPut(g, "a", size)), nil)
	wantErr(t, "a second item", g.putItem(sizedPut(g, "b", size)), broker.ErrItemsFull)
	wantErr(t, "a value of the same size", g.putItem(sizedPut(g, "a", size)), nil)
}

// TestMalformedQueriesAreRefused sends each kind of query with fields that are cut short, or announce
// more than the message has.
func TestMalformedQueriesAreRefused(t *testing.T) {
	n, g := withGateway(t)
	const msgQuery = 24
	for kind := range byte(30) {
		header := []byte{msgQuery, byte(n.Shards()[0]), 1, 1, kind, 0, 0}
		for _, body := range [][]byte{header[:5], append(header, 0xff, 0xff, 0xff, 0xff, 0x07, 0xff)} {
			if n.Received(g.NodeID(), body) == nil {
				t.Errorf("the message %v is accepted", body)
			}
		}
	}
}

func TestLostQueriesAreRepeated(t *testing.T) {
	c := RunningCluster(t, nil)
	const msgQueryReply = 25
	c.Drop.Store(new(func(_ record.NodeID, body []byte) bool {
		if body[0] == msgQueryReply {
			c.Drop.Store(nil)
		}
		return body[0] == msgQueryReply
	}))
	if _, err := c.Gateway.Items.Item(item.Key{Table: "t", Name: "k"}, true); err != nil || c.Drop.Load() != nil {
		t.Errorf("a query whose first reply was lost: %v", err)
	}
}
