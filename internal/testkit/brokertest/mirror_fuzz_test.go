package brokertest

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/mirrors"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// sourceStates returns the states of partitions with three records: with a Redis group, of a queue, and with a share.
func sourceStates(f *testing.F) (states [][]byte) {
	n := Start(f, Options{})
	defer n.Stop()
	parts := []*shard.Partition{n.Create("stream", 1).Partitions[0], n.CreateQueue("queue").Partition()}
	for _, p := range parts {
		n.MustAppend(p, Batch("a", "b", "c"))
	}
	in := redisstream.In{Partition: parts[0].ID(), Group: "g"}
	for _, c := range []redisstream.Command{&redisstream.Create{In: in}, &redisstream.Join{In: in, Consumer: "c"}} {
		if err := n.Ask(func(done func(error)) {
			n.RedisGroups.Propose(nil, parts[0], nil, c, func(_ any, err error) { done(err) })
		}); err != nil {
			f.Fatal(err)
		}
	}
	if err := n.Ask(func(done func(error)) {
		n.Mirrors.States(parts, func(found [][]byte, err error) { states = found; done(err) })
	}); err != nil {
		f.Fatal(err)
	}
	r := codec.NewReader(states[1])
	log, _, set := r.Bytes(r.Len()), r.Byte(), r.Bytes(r.Len())
	return append(states,
		codec.AppendBytes(append(codec.AppendBytes(nil, log), byte(shard.KindShare)), append(codec.AppendBytes(nil, "g"), set...)))
}

// Whatever state a source sends, the shard goes on, and can load its checkpoint.
func FuzzCopyState(f *testing.F) {
	seeds := map[string]bool{}
	for _, state := range sourceStates(f) {
		seeds[string(state)] = true
		f.Add(state)
	}
	f.Fuzz(func(t *testing.T, state []byte) {
		if d, err := mirrors.CompareStates(state, state); err != nil && seeds[string(state)] || err == nil && d != (mirrors.StateDifference{}) {
			t.Errorf("a state differs from itself by %+v: %v", d, err)
		}
		n := Start(t, Options{})
		p := n.mirror()
		n.Copy(p, Placed(0, Batch("a", "b", "c")))
		if err := n.Ask(func(done func(error)) { n.Mirrors.CopyState(p, state, done) }); err != nil && seeds[string(state)] {
			t.Errorf("a real state is refused: %v", err)
		}
		n, p = n.reopened(false)
		n.Copy(p, Placed(3, Batch("d")))
		n.openMirror(p)
		n.MustAppend(p, Batch("e"))
	})
}
