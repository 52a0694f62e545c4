package redis

import (
	"bytes"
	"errors"
	"math"

	"github.com/polylog-mq/polylog/internal/broker/items"
	"github.com/polylog-mq/polylog/internal/protocol/redis/resp"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// This file implements string keys, for the values that tools keep beside their streams, such as
// locks and the results of jobs.

// itemTable is the item table that holds string keys. Each key is assigned to a shard
// individually.
const itemTable = items.RedisTable

func (s *session) itemKey(key []byte) item.Key {
	return item.Key{Tenant: s.tenant, Table: itemTable, Name: string(key)}
}

// value returns the value that a key holds, nil if there is none.
func (s *session) value(key []byte) (*item.Item, error) {
	if s.server.inCluster() {
		s.leavePoller() // the key's shard may be remote
	}
	return s.server.opts.Broker.Items.Item(s.itemKey(key), true)
}

// readValue returns the string or sorted set at key. If the key holds a stream or queue, it writes the error
// reply and ok is false.
func (s *session) readValue(key []byte) (i *item.Item, ok bool) {
	i, err := s.value(key)
	if i != nil || err != nil {
		return i, !s.failed(err)
	}
	_, is, err := s.find(key)
	if is == isStream || is == isQueue {
		s.Error(errWrongType)
		return nil, false
	}
	return nil, !s.failed(err)
}

// now returns the time from which a command's lifetimes count, in ms since the Unix epoch.
func (s *session) now() int64 {
	if s.finishing != nil {
		return s.finishing.at
	}
	return s.server.opts.Clock.Now().UnixMilli()
}

// valueUse says what an update does with the old value of a string.
type valueUse uint8

const (
	readsValue valueUse = iota
	keepsValue
	ignoresValue
)

// change updates a key by compare-and-swap, retrying on conflict. fn computes the update from
// the current item, or returns false to leave it unchanged. Its last call has the item that was
// in fact replaced. Errors come from the broker.
func (s *session) change(key []byte, use valueUse, fn func(was *item.Item) (*item.Put, bool)) error {
	store := s.server.opts.Broker.Items
	for conflicts := 0; ; conflicts++ {
		was, err := s.value(key)
		if err != nil {
			return err
		}
		if s.multi.conflicts(key, was) {
			return item.ErrChanged
		}
		if use == ignoresValue {
			if err := s.checkString(key, was); err != nil {
				return err
			}
		}
		c, ok := fn(was)
		if !ok {
			return nil
		}
		if c.Ends < 0 {
			return errors.New("invalid expire time") // it has overflowed
		}
		c.Key = s.itemKey(key)
		if was != nil {
			c.Was = was.Version
		}
		if conflicts > 0 && use != readsValue && was != nil && !was.IsSet() && was.Mirror == 0 && s.multi.guard == nil {
			c.Overwrite = &item.Overwrite{Ends: was.Ends, KeepValue: use == keepsValue}
		}
		client, err := s.stepClient()
		if err != nil {
			return err
		}
		result, err := s.awaitItem(key, was, func(done func(*item.Item, error)) { store.PutItem(client, c, true, done) })
		if err == nil && c.Overwrite != nil {
			fn(result)
		}
		if !errors.Is(err, item.ErrChanged) {
			s.multi.read.forgetStrings(key)
			s.multi.noteFailure(err)
			return err
		}
	}
}

// awaitItem is awaitValue for a write that returns an item. was is the key's item, or nil.
func (s *session) awaitItem(key []byte, was *item.Item, write func(done func(*item.Item, error))) (result *item.Item, err error) {
	err = s.awaitValue(key, was == nil, func(done func(error)) {
		write(func(i *item.Item, err error) {
			result = i
			done(err)
		})
	})
	return result, err
}

func get(s *session, args [][]byte) {
	i, ok := s.readValue(args[1])
	if !ok {
		return
	}
	s.multi.noteString(args[1], i)
	switch {
	case i == nil:
		s.Null()
	case i.IsSet():
		s.Error(errWrongType)
	default:
		s.Bulk(i.Value)
	}
}

// mget replies with a null for each key that holds no string.
func mget(s *session, args [][]byte) {
	found, size := make([]*item.Item, len(args)-1), 0
	for n, key := range args[1:] {
		i, ok := s.snapshotValue(n, key)
		if !ok {
			return
		}
		s.multi.noteString(key, i)
		if i == nil || i.IsSet() {
			continue
		}
		found[n], size = i, size+len(i.Value)+entryOverhead
		if len(s.B)+size > s.maxReply() {
			s.Error("ERR the reply would be too large: ask for fewer keys")
			return
		}
		if s.failed(s.reserveReply(size)) {
			return
		}
	}
	s.Array(len(found))
	for _, i := range found {
		if i == nil {
			s.Null()
		} else {
			s.Bulk(i.Value)
		}
	}
}

// setting is the options of SET.
type setting struct {
	fresh, there bool // NX, XX
	keep, get    bool
	ends         int64 // ms since the Unix epoch, 0: never
}

func (x *setting) parse(s *session, args [][]byte) (refused string) {
	timed := false
	for i := 0; i < len(args); i++ {
		switch opt := args[i]; {
		case is(opt, "nx") && !x.there:
			x.fresh = true
		case is(opt, "xx") && !x.fresh:
			x.there = true
		case is(opt, "get"):
			x.get = true
		case is(opt, "keepttl") && !timed:
			x.keep = true
		case i+1 < len(args) && !timed && !x.keep && (is(opt, "ex") || is(opt, "px") || is(opt, "exat") || is(opt, "pxat")):
			i++
			timed = true
			n, ok := resp.Int(args[i])
			if !ok {
				return errInteger
			}
			x.ends, ok = endOf(s.now(), n, len(opt) == 4, is(opt, "ex") || is(opt, "exat"))
			if !ok {
				return "ERR invalid expire time in 'set' command"
			}
		default:
			return errSyntax
		}
	}
	return ""
}

// endOf returns the expiry time for n seconds or ms. The time is counted from now, or from the
// Unix epoch if the first boolean is true. The result ok is false if n is not positive or
// overflows.
func endOf(now, n int64, at, inSeconds bool) (ms int64, ok bool) {
	if n <= 0 || inSeconds && n > math.MaxInt64/1000 {
		return 0, false
	}
	if inSeconds {
		n *= 1000
	}
	if at {
		return n, true
	}
	return now + n, n <= math.MaxInt64-now
}

func set(s *session, args [][]byte) {
	var x setting
	if s.refused(x.parse(s, args[3:])) {
		return
	}
	switch was, written, ok := s.setString(args[1], args[2], x); {
	case !ok:
	case x.get && was == nil, !x.get && !written:
		s.Null()
	case x.get:
		s.Bulk(was.Value)
	default:
		s.ok()
	}
}

// setex implements SETEX and PSETEX.
func setex(s *session, args [][]byte) {
	n, ok := resp.Int(args[2])
	if !ok {
		s.Error(errInteger)
		return
	}
	ends, ok := endOf(s.now(), n, false, is(args[0], "setex"))
	if !ok {
		s.Error("ERR invalid expire time in '" + fold(args[0]) + "' command")
		return
	}
	if _, _, ok := s.setString(args[1], args[3], setting{ends: ends}); ok {
		s.ok()
	}
}

func setnx(s *session, args [][]byte) {
	switch _, written, ok := s.setString(args[1], args[2], setting{fresh: true}); {
	case !ok:
	case written:
		s.Int(1)
	default:
		s.Int(0)
	}
}

const errStringSize = "ERR string exceeds maximum allowed size"

func fitsItem(key, value []byte) bool {
	return len(value) <= item.MaxValue && len(key) <= item.MaxNameLen
}

// fits reports whether a string is within the limits. If not, it writes the error reply.
func (s *session) fits(key, value []byte) bool {
	if !fitsItem(key, value) {
		s.Error(errStringSize)
		s.multi.halt()
		return false
	}
	return true
}

// setString writes a string if the options allow it, and returns what the key held before. On failure it writes the
// error reply and ok is false.
func (s *session) setString(key, value []byte, x setting) (was *item.Item, written, ok bool) {
	if !s.fits(key, value) || x.get && !s.alsoMay(access.Consume, key) {
		return nil, false, false
	}
	if _, ok := s.readValue(key); !ok { // a stream is not overwritten
		return nil, false, false
	}
	refused := ""
	err := s.change(key, ignoresValue, func(i *item.Item) (*item.Put, bool) {
		was, written = i, !(x.fresh && i != nil || x.there && i == nil)
		refused = s.replacementRefusal(key, i, x.get, written)
		if refused != "" {
			return nil, false
		}
		c := &item.Put{Value: bytes.Clone(value), Ends: record.LogTime(x.ends)}
		if x.keep && i != nil {
			c.Ends = i.Ends
		}
		return c, written
	})
	return was, written, !s.failed(err) && !s.refused(refused)
}

// replacementRefusal returns why SET may not read or overwrite a key's value, "" if it may.
func (s *session) replacementRefusal(key []byte, was *item.Item, reads, writes bool) string {
	switch {
	case was.IsSet() && reads:
		return errWrongType
	case was.IsSet() && writes && !s.allows(access.Delete, access.Topic, string(key)):
		return refusal(s.principal, "", true)
	}
	return ""
}

// delValue deletes the value of a key, and reports whether there was one.
func (s *session) delValue(key []byte) (deleted bool, err error) {
	err = s.change(key, ignoresValue, func(was *item.Item) (*item.Put, bool) {
		deleted = was != nil
		return &item.Put{Delete: true}, deleted
	})
	return deleted, err
}
