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

// This file implements string keys, for the few values that tools keep beside their streams,
// such as locks.

// itemTable is the item table that holds string keys. Each key is assigned to a shard
// individually.
const itemTable = items.RedisTable

func (s *session) itemKey(key []byte) item.Key {
	return item.Key{Tenant: s.tenant, Table: itemTable, Name: string(key)}
}

// value returns the value that a key holds, nil if there is none.
func (s *session) value(key []byte) (*item.Item, error) {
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

func (s *session) now() int64 { return s.server.opts.Clock.Now().UnixMilli() }

// change updates a key by compare-and-swap, retrying on conflict. fn computes the update from
// the current value, or returns false to leave it unchanged. Errors come from the broker.
func (s *session) change(key []byte, fn func(was *item.Item) (*item.Put, bool)) error {
	for {
		was, err := s.value(key)
		if err != nil {
			return err
		}
		c, ok := fn(was)
		if !ok {
			return nil
		}
		if c.Ends < 0 {
			return errors.New("invalid expire time") // it has overflowed
		}
		if c.Key = s.itemKey(key); was != nil {
			c.Was = was.Version
		}
		err = s.awaitValue(key, was == nil, func(done func(error)) {
			s.server.opts.Broker.Items.PutItem(s.client(), c, true, func(_ *item.Item, err error) { done(err) })
		})
		if !errors.Is(err, item.ErrChanged) {
			s.multi.noteFailure(err)
			return err
		}
	}
}

func get(s *session, args [][]byte) {
	switch i, ok := s.readValue(args[1]); {
	case !ok:
	case i == nil:
		s.Null()
	case i.IsSet():
		s.Error(errWrongType)
	default:
		s.Bulk(i.Value)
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
			if x.ends, ok = endOf(s.now(), n, len(opt) == 4, is(opt, "ex") || is(opt, "exat")); !ok {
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
	if refused := x.parse(s, args[3:]); refused != "" {
		s.Error(refused)
		return
	}
	if len(args[2]) > item.MaxValue || len(args[1]) > item.MaxNameLen {
		s.Error("ERR string exceeds maximum allowed size")
		s.multi.halt()
		return
	}
	if x.get && !s.alsoMay(access.Consume, args[1]) {
		return
	}
	if _, ok := s.readValue(args[1]); !ok { // a stream is not overwritten
		return
	}
	var was *item.Item
	written, refused := false, ""
	err := s.change(args[1], func(i *item.Item) (*item.Put, bool) {
		was, written = i, !(x.fresh && i != nil || x.there && i == nil)
		if refused = s.replacementRefusal(args[1], i, x.get, written); refused != "" {
			return nil, false
		}
		c := &item.Put{Value: bytes.Clone(args[2]), Ends: record.LogTime(x.ends)}
		if x.keep && i != nil {
			c.Ends = i.Ends
		}
		return c, written
	})
	switch {
	case err != nil:
		s.Error(errorText(err))
	case s.refused(refused):
	case x.get && was == nil, !x.get && !written:
		s.Null()
	case x.get:
		s.Bulk(was.Value)
	default:
		s.ok()
	}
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
	err = s.change(key, func(was *item.Item) (*item.Put, bool) {
		deleted = was != nil
		return &item.Put{Delete: true}, deleted
	})
	return deleted, err
}
