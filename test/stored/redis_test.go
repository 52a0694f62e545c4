package stored

import (
	"strings"

	"github.com/redis/go-redis/v9"
)

// redisKeys fills a stream that was trimmed and has a deleted entry, a group with pending
// entries, a sorted set, counters, and strings with and without an expiry. The transaction takes
// two commits.
func (w *world) redisKeys(era string) {
	w.t.Helper()
	w.redis(era,
		"XADD KEY:events 1-1 a trimmed", "XADD KEY:events 2-0 a acknowledged", "XADD KEY:events 3-0 a pending b more",
		"XADD KEY:events 4-0 a deleted", "XADD KEY:events 5-5 a claimed", "XADD KEY:events 6-0 a unread",
		"XTRIM KEY:events MINID 2", "XDEL KEY:events 4-0",
		"XGROUP CREATE KEY:events workers 0", "XREADGROUP GROUP workers ann COUNT 3 STREAMS KEY:events >",
		"XACK KEY:events workers 2-0", "XCLAIM KEY:events workers bob 0 5-5",
		"XGROUP CREATE KEY:empty idle $ MKSTREAM",
		"SET KEY:kept value", "SET KEY:expiring value EX 1800", "SET KEY:deleted value", "DEL KEY:deleted",
		"ZADD KEY:due 3 c 1.5 a 2 removed -inf first 0 moved", "ZREM KEY:due removed", "ZADD KEY:due 4 a",
		"MULTI", "ZREM KEY:due moved", "XADD KEY:events 7-0 a moved", "EXEC",
		"INCR KEY:counter", "INCRBY KEY:counter 41", "INCRBYFLOAT KEY:sum 0.1", "INCRBYFLOAT KEY:sum 0.2",
	)
}

// redis sends commands that must succeed on one connection, with the placeholder KEY in their keys.
func (w *world) redis(era string, lines ...string) {
	w.t.Helper()
	c := redis.NewClient(&redis.Options{Addr: w.server.Address("redis"), PoolSize: 1})
	defer c.Close()
	for _, line := range lines {
		var args []any
		for word := range strings.FieldsSeq(strings.ReplaceAll(line, "KEY", era+"-redis")) {
			args = append(args, word)
		}
		if err := c.Do(w.ctx, args...).Err(); err != nil {
			w.t.Fatalf("%s: %v", line, err)
		}
	}
}
