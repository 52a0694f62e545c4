package redis

import (
	"errors"
	"math"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/redisgroups"
	"github.com/polylog-mq/polylog/internal/protocol/redis/resp"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/security/audit"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/item"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// This file implements the TTL of keys, for streams and values alike.

// The units of times, in ms.
const (
	milliseconds = 1
	seconds      = 1000
)

func expire(s *session, args [][]byte)    { s.expire(args, s.now(), seconds) }
func pexpire(s *session, args [][]byte)   { s.expire(args, s.now(), milliseconds) }
func expireAt(s *session, args [][]byte)  { s.expire(args, 0, seconds) }
func pexpireAt(s *session, args [][]byte) { s.expire(args, 0, milliseconds) }
func persist(s *session, args [][]byte)   { s.setExpiry(args[1], 0, redisstream.IfSome) }

// expire sets a key's expiry to base + args[2] * unit, in ms.
func (s *session) expire(args [][]byte, base, unit int64) {
	when, refused := parseCondition(args[3:])
	switch n, ok := resp.Int(args[2]); {
	case s.refused(refused):
	case !ok:
		s.Error(errInteger)
	case n > (math.MaxInt64-base)/unit, n < math.MinInt64/unit:
		s.Error("ERR invalid expire time in '" + fold(args[0]) + "' command")
	default:
		s.setExpiry(args[1], record.LogTime(max(base+n*unit, 1)), when)
	}
}

var conditions = map[string]redisstream.Condition{
	"nx": redisstream.IfNone,
	"xx": redisstream.IfSome,
	"gt": redisstream.IfLater,
	"lt": redisstream.IfSooner,
}

func parseCondition(args [][]byte) (when redisstream.Condition, refused string) {
	for _, arg := range args {
		c, ok := conditions[fold(arg)]
		if !ok {
			return 0, "ERR Unsupported option " + cut(arg)
		}
		when |= c
	}
	switch {
	case when&redisstream.IfNone != 0 && when != redisstream.IfNone:
		return 0, "ERR NX and XX, GT or LT options at the same time are not compatible"
	case when&redisstream.IfLater != 0 && when&redisstream.IfSooner != 0:
		return 0, "ERR GT and LT options at the same time are not compatible"
	}
	return when, ""
}

// setExpiry sets a key's expiry time, 0 for never, and replies whether it was set.
func (s *session) setExpiry(key []byte, at record.LogTime, when redisstream.Condition) {
	past := at != 0 && int64(at) <= s.now()
	st, is, err := s.find(key)
	if at == 0 {
		st, is = holderOfTTL(st, is)
	}
	switch {
	case s.failed(err):
	case is == isSortedSet && !s.alsoMay(access.Delete, key):
	case is.isValue(), is == nothing:
		n := int64(0)
		if !s.failed(s.change(key, keepsValue, func(was *item.Item) (*item.Put, bool) {
			n = 0
			if was == nil || !when.Holds(was.Ends, at) {
				return nil, false
			}
			n = 1
			return &item.Put{Value: was.Value, Ends: at, Delete: past, KeepMembers: was.IsSet()}, true
		})) {
			s.Int(n)
		}
	case !s.deletable(key, st, is), !s.alsoMay(access.Delete, key):
	case !past:
		var change *audit.Entry
		if !broker.IsPlainStream(st.topic) { // a TTL deletes another protocol's topic as DEL does
			change = new(s.entry(audit.Of(access.Topic, string(key)), ""))
		}
		s.submit(st, &redisstream.Expire{In: in(st, nil), At: at, If: when}).change = change
	default: // the time is in the past: the next command must not find the key
		s.settle()
		switch was, _, err := s.expiry(key); {
		case s.failed(err):
		case when.Holds(was, at):
			del(s, [][]byte{nil, key})
		default:
			s.Int(0)
		}
	}
}

// holderOfTTL replaces a topic with several partitions by its first. Such a topic takes no TTL, but keeps one from
// the time when it had a single partition, and a client must be able to read and remove that.
func holderOfTTL(st *stream, is kind) (*stream, kind) {
	if is == isQueue && st != nil {
		return &stream{topic: st.topic, part: st.topic.Partitions[0], alone: true}, isStream
	}
	return st, is
}

func ttl(s *session, args [][]byte)         { s.ttl(args[1], s.now(), seconds) }
func pttl(s *session, args [][]byte)        { s.ttl(args[1], s.now(), milliseconds) }
func expireTime(s *session, args [][]byte)  { s.ttl(args[1], 0, seconds) }
func pexpireTime(s *session, args [][]byte) { s.ttl(args[1], 0, milliseconds) }

// ttl replies with the time from base, in ms, until a key expires: -1 if it never does, -2 if the key does not exist.
func (s *session) ttl(key []byte, base, unit int64) {
	switch at, found, err := s.expiry(key); {
	case s.failed(err):
	case !found:
		s.Int(-2)
	case at == 0:
		s.Int(-1)
	default:
		left := max(int64(at)-base, 0)
		s.Int(left/unit + (left%unit+unit/2)/unit)
	}
}

// expiry returns when a key is deleted, 0 for never.
func (s *session) expiry(key []byte) (at record.LogTime, found bool, err error) {
	st, is, err := s.find(key)
	if err != nil {
		return 0, false, err
	}
	st, is = holderOfTTL(st, is)
	if is != isStream {
		i, err := s.value(key)
		if i != nil {
			return i.Ends, true, nil
		}
		return 0, is == isQueue, err
	}
	info, err := s.inspect(st, redisgroups.Selection{})
	if errors.Is(err, redisstream.ErrUnknown) {
		return 0, false, nil
	} else if err != nil {
		return 0, false, err
	}
	return info.State.Expires, !info.State.Expired, nil
}
