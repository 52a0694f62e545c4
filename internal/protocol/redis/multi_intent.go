package redis

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/intent"
)

// storedIntent is what a finisher needs to run a transaction's remaining steps (docs/format/intent.md).
type storedIntent struct {
	user   access.Principal
	tenant string
	// at is the time from which the steps' lifetimes count, in ms since the Unix epoch.
	at    int64
	steps []storedStep
	// values and streams describe the keys from which a step removes something, as they were before the first commit.
	values  []valueBound
	streams []streamBound
}

// storedStep is a command with one step.
type storedStep struct {
	number uint32
	args   [][]byte
	// chosen is set for a removal from a sorted set whose members are known. args is then a ZREM of those, which may be none.
	chosen bool
}

// valueBound is a string or sorted set. All its numbers are 0 if the key had none.
type valueBound struct {
	key      []byte
	was      stringRead
	revision uint64
}

// streamBound is a stream, whose partition is 0 if the key had none.
type streamBound struct {
	key       []byte
	partition record.PartitionID
	was       streamRead
}

const intentVersion = 1

func (x *storedIntent) fields(f *codec.Fields) {
	version := uint8(intentVersion)
	codec.Uint(f, &version)
	f.Require(version == intentVersion, "version")
	for _, text := range []*string{&x.tenant, &x.user.Tenant, &x.user.Name, &x.user.Host} {
		f.String(text)
	}
	f.Bool(&x.user.Loopback)
	codec.Int(f, &x.at)
	codec.List(f, &x.steps, math.MaxInt32, func(f *codec.Fields, s *storedStep) {
		codec.Uint(f, &s.number)
		codec.List(f, &s.args, maxArgs, (*codec.Fields).Bytes)
		f.Require(len(s.args) > 1, "command")
		f.Bool(&s.chosen)
	})
	codec.List(f, &x.values, math.MaxInt32, func(f *codec.Fields, b *valueBound) {
		f.Bytes(&b.key)
		codec.Uint(f, &b.was.version)
		codec.Int(f, &b.was.ends)
		codec.Uint(f, &b.revision)
	})
	codec.List(f, &x.streams, math.MaxInt32, func(f *codec.Fields, b *streamBound) {
		f.Bytes(&b.key)
		codec.Uint(f, &b.partition)
		codec.Int(f, &b.was.end)
		codec.Int(f, &b.was.added)
	})
}

// decodeIntent returns an intent that aliases b.
func decodeIntent(b []byte) (*storedIntent, error) {
	x, r := new(storedIntent), codec.NewReader(b)
	r.Fields(x.fields)
	if err := r.Close(); err != nil {
		return nil, fmt.Errorf("decoding the intent of a transaction: %w", err)
	}
	return x, nil
}

// replacesValue reports whether a write overwrites or removes some of a string or sorted set. The others only add, so
// they cannot undo a later write.
func (c *command) replacesValue() bool {
	if c.onSet != nil {
		return c.needs == access.Delete
	}
	return c.has(write) && c.locksKeys() && !c.counts()
}

// counts reports whether a command is INCR or one of its relatives.
func (c *command) counts() bool {
	return c.name == "incr" || c.name == "incrby" || c.name == "incrbyfloat" || c.name == "decr" || c.name == "decrby"
}

// emptiesStream reports whether a write can remove entries that it does not name. XADD's trim is part of the addition,
// and is right whenever that happens.
func (c *command) emptiesStream() bool {
	return c.name == "xtrim" || c.deletesKeys() || c.has(overriding) && c.name != "persist"
}

// key returns the key of a step. A script can have none.
func (q queued) key() []byte {
	if keys := q.command.keysOf(q.args); len(keys) > 0 {
		return keys[0]
	}
	return nil
}

// singleSteps returns a command for each step of a transaction. The result may be queue itself.
func singleSteps(queue []queued) []queued {
	if !slices.ContainsFunc(queue, func(q queued) bool { return q.stepCount() != 1 }) {
		return queue
	}
	list := make([]queued, 0, len(queue))
	for _, q := range queue {
		if n := q.stepCount(); n == 1 {
			list = append(list, q)
		} else {
			for i := range n {
				list = append(list, queued{q.command, [][]byte{q.args[0], q.args[1+i]}, q.step + i})
			}
		}
	}
	return list
}

// intentAfter returns the intent for a first commit, after which the given steps are done.
func (s *session) intentAfter(done intent.Progress) ([]byte, error) {
	x := &storedIntent{user: s.principal, tenant: s.tenant, at: s.now()}
	all := singleSteps(s.multi.steps.queue)
	remaining := slices.DeleteFunc(append(make([]queued, 0, 8), all...), func(q queued) bool { return done.Has(q.step) })
	values := stepsByKey(all, remaining, (*command).replacesValue)
	streams := stepsByKey(all, remaining, func(c *command) bool {
		return c.emptiesStream() || c.name == "xadd" && len(s.multi.read.streams) > 0
	})
	chosen, err := s.boundValues(x, values, done)
	if err != nil {
		return nil, err
	}
	for _, steps := range streams {
		b, err := s.boundStream(steps[0].key())
		if err != nil {
			return nil, err
		}
		for _, q := range steps {
			if q.command.name == "xadd" && done.Has(q.step) {
				b.was.added++
			}
		}
		x.streams = append(x.streams, b)
	}
	size := 64
	x.steps = make([]storedStep, 0, len(remaining))
	for _, q := range remaining {
		step := storedStep{number: q.step, args: q.args}
		for _, arg := range q.args {
			size += len(arg) + 4
		}
		if members, ok := chosen[q.step]; ok {
			step.args, step.chosen = append([][]byte{[]byte("zrem"), q.key()}, members...), true
		}
		x.steps = append(x.steps, step)
	}
	return codec.AppendFields(make([]byte, 0, size), x.fields), nil
}

// stepsByKey returns all steps of each key for which a remaining step matches.
func stepsByKey(all, remaining []queued, match func(*command) bool) (groups [][]queued) {
	index := map[string]int{}
	for _, q := range remaining {
		if _, ok := index[string(q.key())]; !ok && match(q.command) {
			index[string(q.key())], groups = len(groups), append(groups, nil)
		}
	}
	if len(groups) == 0 {
		return nil
	}
	for _, q := range all {
		if i, ok := index[string(q.key())]; ok {
			groups[i] = append(groups[i], q)
		}
	}
	return groups
}

// boundValues adds the present versions of values to an intent, and returns the members that its removals will take.
// A stale version would keep a finisher from its step, and the one after the first commit's own write is not known.
func (s *session) boundValues(x *storedIntent, groups [][]queued, done intent.Progress) (map[uint32][][]byte, error) {
	keys := make([][]byte, len(groups))
	for i, steps := range groups {
		keys[i] = steps[0].key()
	}
	if err := s.refreshValues(keys); err != nil {
		return nil, err
	}
	chosen, room := map[uint32][][]byte{}, int64(maxChosenBytes)
	for n, steps := range groups {
		i, err := s.value(keys[n])
		if err != nil {
			return nil, err
		}
		b := valueBound{key: keys[n]}
		if i != nil {
			b.was, b.revision = stringRead{i.Version, i.Ends}, i.Set.Revision
		}
		if !slices.ContainsFunc(steps, func(q queued) bool { return done.Has(q.step) }) {
			x.values = append(x.values, b)
		}
		if _, is := s.server.find(s.tenant, b.key); usesMembers(steps, i.IsSet()) && (i != nil || is == nothing) {
			members, err := s.chooseMembers(b.key, steps, &room)
			if err != nil {
				return nil, err
			}
			maps.Copy(chosen, members)
		}
	}
	return chosen, nil
}

// boundStream returns the end of a stream as the transaction has read it, or else its present end.
func (s *session) boundStream(key []byte) (streamBound, error) {
	b := streamBound{key: key}
	st, is, err := s.find(key)
	if err == nil && !is.isValue() && (is != isStream || s.multi.read.stream(st.part, key) == nil) {
		err = s.refreshKey(key)
		if err == nil {
			st, is, err = s.find(key)
		}
	}
	if err != nil || is != isStream {
		return b, err
	}
	b.partition = st.part.ID()
	if read := s.multi.read.stream(st.part, key); read != nil {
		b.was.end = read.end
		return b, nil
	}
	log, err := st.part.Log()
	if err == nil {
		b.was.end = log.HighWatermark()
	}
	return b, err
}
