package redis

import (
	"fmt"
	"math"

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

// singleSteps returns a command for each step of a transaction.
func singleSteps(queue []queued) (list []queued) {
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

// keyHistory is what the steps of an intent do with one key.
type keyHistory struct {
	// written is set if the first commit has a step for the key, and added counts the XADDs among those.
	written bool
	added   int64
	// The key is on the list of those that need a bound.
	listedValue, listedStream bool
}

// intentAfter returns the intent for a first commit, after which the given steps are done.
func (s *session) intentAfter(done intent.Progress) ([]byte, error) {
	x := &storedIntent{user: s.principal, tenant: s.tenant, at: s.now()}
	histories := map[string]keyHistory{}
	var values, streams [][]byte
	for _, q := range singleSteps(s.multi.steps.queue) {
		key := q.key()
		h := histories[string(key)]
		if done.Has(q.step) {
			if h.written = true; q.command.name == "xadd" {
				h.added++
			}
			histories[string(key)] = h
			continue
		}
		x.steps = append(x.steps, storedStep{q.step, q.args})
		if q.command.replacesValue() && !h.written && !h.listedValue {
			values, h.listedValue = append(values, key), true
			histories[string(key)] = h
		}
		if (q.command.emptiesStream() || q.command.name == "xadd" && len(s.multi.read.streams) > 0) && !h.listedStream {
			streams, h.listedStream = append(streams, key), true
			histories[string(key)] = h
		}
	}
	if err := s.boundValues(x, values); err != nil {
		return nil, err
	}
	for _, key := range streams {
		b, err := s.boundStream(key)
		if err != nil {
			return nil, err
		}
		b.was.added = histories[string(key)].added
		x.streams = append(x.streams, b)
	}
	return codec.AppendFields(nil, x.fields), nil
}

// boundValues adds the present versions of values to an intent. A stale one would keep a finisher from its step.
func (s *session) boundValues(x *storedIntent, keys [][]byte) error {
	if err := s.refreshValues(keys); err != nil {
		return err
	}
	for _, key := range keys {
		i, err := s.value(key)
		if err != nil {
			return err
		}
		b := valueBound{key: key}
		if i != nil {
			b.was, b.revision = stringRead{i.Version, i.Ends}, i.Set.Revision
		}
		x.values = append(x.values, b)
	}
	return nil
}

// boundStream returns the end of a stream as the transaction has read it, or else its present end.
func (s *session) boundStream(key []byte) (streamBound, error) {
	b := streamBound{key: key}
	st, is, err := s.find(key)
	if err == nil && !is.isValue() && (is != isStream || s.multi.read.stream(st.part, key) == nil) {
		if err = s.refreshKey(key); err == nil {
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
