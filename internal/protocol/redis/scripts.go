package redis

import (
	"bytes"
	"crypto/sha1" //nolint:gosec // scripts go by this hash
	"encoding/hex"
	"slices"

	"github.com/polylog-mq/polylog/internal/protocol/redis/resp"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// scripts maps the hashes of the supported scripts to Go implementations, since there is no
// Lua. They are the scripts of redis-py's Lock, which taskiq and others use.
var scripts = map[string]func(s *session, keys, args [][]byte){
	"c3f8721cbb97f72bc19e972846bd7aaf91901658": releaseLock,
	"a4e8783852e6b949f9ef3a97212805108459a890": extendLock,
	"1cac51482acf5858da00f6d685d68f886cd6b6b2": renewLock,
	"f335028e570b0f7f958d558097d9857b8dd9b09b": extendLock, // this and the next: redis-py 8.0
	"86adac77e1e4eac7090cbbe12386ad98a2b4124c": renewLock,
}

const (
	errNoScript  = "NOSCRIPT No matching script. Please use EVAL."
	errNoScripts = "ERR Polylog has no Lua, and knows only the scripts of redis-py's Lock" + seeManual
)

// whileHeld applies fn to the lock keys[0] if its token is args[0], and replies whether the
// token matched.
func (s *session) whileHeld(keys, args [][]byte, fn func(was *item.Item) (*item.Put, bool)) {
	if len(keys) != 1 || len(args) == 0 {
		s.Error("ERR Wrong number of keys or arguments for this script")
		return
	}
	held, isSet := int64(0), false
	err := s.change(keys[0], readsValue, func(was *item.Item) (*item.Put, bool) {
		held, isSet = 0, was.IsSet()
		if was == nil || isSet || !bytes.Equal(was.Value, args[0]) {
			return nil, false
		}
		held = 1
		return fn(was)
	})
	switch {
	case s.failed(err):
	case isSet:
		s.Error(errWrongType)
	default:
		s.Int(held)
	}
}

func releaseLock(s *session, keys, args [][]byte) {
	s.whileHeld(keys, args, func(*item.Item) (*item.Put, bool) { return &item.Put{Delete: true}, true })
}

// extendLock adds ms to the lock's deadline, or sets the deadline to now + ms.
func extendLock(s *session, keys, args [][]byte) {
	if len(args) != 3 {
		s.Error("ERR Wrong number of keys or arguments for this script")
		return
	}
	more, ok := resp.Int(args[1])
	if !ok {
		s.Error(errInteger)
		return
	}
	i, err := s.value(keys[0])
	if s.failed(err) {
		return
	}
	if i != nil && !i.IsSet() && i.Ends == 0 { // a lock without a TTL is not extended
		s.Int(0)
		return
	}
	s.whileHeld(keys, args, func(was *item.Item) (*item.Put, bool) {
		ends := record.LogTime(s.now() + more)
		if string(args[2]) == "0" {
			ends = was.Ends + record.LogTime(more)
		}
		return &item.Put{Value: was.Value, Ends: ends}, int64(ends) > s.now()
	})
}

func renewLock(s *session, keys, args [][]byte) {
	if len(args) != 2 {
		s.Error("ERR Wrong number of keys or arguments for this script")
		return
	}
	ms, ok := resp.Int(args[1])
	if !ok {
		s.Error(errInteger)
		return
	}
	s.whileHeld(keys, args, func(was *item.Item) (*item.Put, bool) {
		return &item.Put{Value: was.Value, Ends: record.LogTime(s.now() + ms)}, ms > 0
	})
}

func evalsha(s *session, args [][]byte) {
	if len(args[1]) != 2*sha1.Size {
		s.Error(errNoScript)
		return
	}
	s.eval(fold(args[1]), args)
}

func eval(s *session, args [][]byte) { s.eval(hashOf(args[1]), args) }

func hashOf(script []byte) string {
	sum := sha1.Sum(script)
	return hex.EncodeToString(sum[:])
}

// eval runs a script that is known.
func (s *session) eval(hash string, args [][]byte) {
	n, ok := resp.Int(args[2])
	switch {
	case !ok:
		s.Error(errInteger)
		return
	case n < 0:
		s.Error("ERR Number of keys can't be negative")
		return
	case n > int64(len(args)-3):
		s.Error("ERR Number of keys can't be greater than number of args")
		return
	}
	run := scripts[hash]
	if run == nil {
		if is(args[0], "evalsha") {
			s.Error(errNoScript)
		} else {
			s.Error(errNoScripts)
		}
		return
	}
	run(s, args[3:3+n], args[3+n:])
}

// keysOfScript returns the keys of EVAL and EVALSHA.
func keysOfScript(args [][]byte) [][]byte {
	if n, ok := resp.Int(args[2]); ok && n >= 0 && n <= int64(len(args)-3) {
		return args[3 : 3+n]
	}
	return nil
}

func scriptLoad(s *session, args [][]byte) {
	hash := hashOf(args[2])
	if scripts[hash] == nil {
		s.Error(errNoScripts)
		return
	}
	s.String(hash)
}

func scriptExists(s *session, args [][]byte) {
	s.Array(len(args) - 2)
	for _, a := range args[2:] {
		if scripts[fold(a)] != nil {
			s.Int(1)
		} else {
			s.Int(0)
		}
	}
}

func scriptFlush(s *session, args [][]byte) {
	if len(args) > 3 || len(args) == 3 && !slices.Contains([]string{"async", "sync"}, fold(args[2])) {
		s.Error("ERR SCRIPT FLUSH only support SYNC|ASYNC option")
		return
	}
	s.ok()
}
