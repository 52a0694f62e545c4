package redis

import (
	"errors"
	"math"
	"strconv"

	"github.com/polylog-mq/polylog/internal/protocol/redis/resp"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// This file implements INCR and its relatives. A counter is a string, and its shard computes the sum (ADR 29).

func incr(s *session, args [][]byte) { s.increment(args[1], item.Addition{By: "1"}) }
func decr(s *session, args [][]byte) { s.increment(args[1], item.Addition{By: "-1"}) }

func incrby(s *session, args [][]byte) {
	if n, ok := resp.Int(args[2]); ok {
		s.increment(args[1], item.Addition{By: strconv.FormatInt(n, 10)})
	} else {
		s.Error(errInteger)
	}
}

func decrby(s *session, args [][]byte) {
	switch n, ok := resp.Int(args[2]); {
	case !ok:
		s.Error(errInteger)
	case n == math.MinInt64:
		s.Error("ERR decrement would overflow")
	default:
		s.increment(args[1], item.Addition{By: strconv.FormatInt(-n, 10)})
	}
}

func incrbyfloat(s *session, args [][]byte) {
	s.increment(args[1], item.Addition{By: string(args[2]), Float: true})
}

// increment runs a command on a key, and replies with the sum. That shows the value, so it needs the right to read.
func (s *session) increment(key []byte, c item.Addition) {
	if !s.fits(key, nil) || !s.alsoMay(access.Consume, key) {
		return
	}
	c.Key = s.itemKey(key)
	add := s.addInShard
	if s.multi.guard != nil {
		add = s.addIfUnchanged
	}
	switch sum, err := add(key, c); {
	case s.failedInStorage(err):
	case c.Float:
		s.Bulk(sum)
	default:
		n, _ := resp.Int(sum)
		s.Int(n)
	}
}

func (s *session) addInShard(key []byte, c item.Addition) (sum []byte, err error) {
	for {
		was, err := s.value(key)
		if err != nil {
			return nil, err
		}
		if _, err := c.AsPut(was); err != nil { // before an intent is built for it
			return nil, err
		}
		client, err := s.stepClient()
		if err != nil {
			return nil, err
		}
		i, err := s.awaitItem(key, was, func(done func(*item.Item, error)) { s.server.opts.Broker.Items.Increment(client, c, was, done) })
		if err == nil {
			return i.Value, nil
		}
		if !errors.Is(err, item.ErrChanged) {
			return nil, err
		}
	}
}

// addIfUnchanged is addInShard by compare-and-swap, for a watched key.
func (s *session) addIfUnchanged(key []byte, c item.Addition) (sum []byte, err error) {
	var put *item.Put
	var misfit error
	err = s.change(key, readsValue, func(was *item.Item) (*item.Put, bool) {
		put, misfit = c.AsPut(was)
		return put, misfit == nil
	})
	if err = errors.Join(err, misfit); err != nil {
		return nil, err
	}
	return put.Value, nil
}
