package redis

import (
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// The values of item.Range.Reverse.
const (
	ascending  = false
	descending = true
)

var sortedSetCommands = []command{
	{name: "zadd", arity: -4, run: runOnSet, onSet: zadd, keys: oneKey, needs: access.Produce, flags: write | fast, group: "sorted-set", since: "1.2.0", summary: "Adds members to a sorted set, or changes their scores."},
	{name: "zcard", arity: 2, run: runOnSet, onSet: zcard, keys: oneKey, needs: access.Describe, flags: readonly | fast, group: "sorted-set", since: "1.2.0", summary: "Counts the members."},
	{name: "zcount", arity: 4, run: runOnSet, onSet: zcount(item.ByScore), keys: oneKey, needs: access.Consume, flags: readonly | fast, group: "sorted-set", since: "2.0.0", summary: "Counts the members between two scores."},
	{name: "zincrby", arity: 4, run: runOnSet, onSet: zincrby, keys: oneKey, needs: access.Produce, flags: write | fast, group: "sorted-set", since: "1.2.0", summary: "Adds to a member's score."},
	{name: "zlexcount", arity: 4, run: runOnSet, onSet: zcount(item.ByName), keys: oneKey, needs: access.Consume, flags: readonly | fast, group: "sorted-set", since: "2.8.9", summary: "Counts the members between two names."},
	{name: "zmscore", arity: -3, run: runOnSet, onSet: zmscore, keys: oneKey, needs: access.Consume, flags: readonly | fast, group: "sorted-set", since: "6.2.0", summary: "Returns the scores of several members."},
	{name: "zpopmax", arity: -2, run: runOnSet, onSet: zpop(descending), keys: oneKey, needs: access.Delete, flags: write | fast, group: "sorted-set", since: "5.0.0", summary: "Removes and returns the members with the highest scores."},
	{name: "zpopmin", arity: -2, run: runOnSet, onSet: zpop(ascending), keys: oneKey, needs: access.Delete, flags: write | fast, group: "sorted-set", since: "5.0.0", summary: "Removes and returns the members with the lowest scores."},
	{name: "zrange", arity: -4, run: runOnSet, onSet: zrange, keys: oneKey, needs: access.Consume, flags: readonly, group: "sorted-set", since: "1.2.0", summary: "Returns the members between two ranks, scores or names."},
	{name: "zrangebylex", arity: -4, run: runOnSet, onSet: zrangeBy(item.ByName, ascending), keys: oneKey, needs: access.Consume, flags: readonly, group: "sorted-set", since: "2.8.9", summary: "Is ZRANGE with BYLEX."},
	{name: "zrangebyscore", arity: -4, run: runOnSet, onSet: zrangeBy(item.ByScore, ascending), keys: oneKey, needs: access.Consume, flags: readonly, group: "sorted-set", since: "1.0.5", summary: "Is ZRANGE with BYSCORE."},
	{name: "zrank", arity: -3, run: runOnSet, onSet: zrank(ascending), keys: oneKey, needs: access.Consume, flags: readonly | fast, group: "sorted-set", since: "2.0.0", summary: "Returns a member's rank, counted from the lowest score."},
	{name: "zrem", arity: -3, run: runOnSet, onSet: zrem, keys: oneKey, needs: access.Delete, flags: write | fast, group: "sorted-set", since: "1.2.0", summary: "Removes members."},
	{name: "zremrangebylex", arity: 4, run: runOnSet, onSet: zremrange(item.ByName), keys: oneKey, needs: access.Delete, flags: write, group: "sorted-set", since: "2.8.9", summary: "Removes the members between two names."},
	{name: "zremrangebyrank", arity: 4, run: runOnSet, onSet: zremrange(item.ByRank), keys: oneKey, needs: access.Delete, flags: write, group: "sorted-set", since: "2.0.0", summary: "Removes the members between two ranks."},
	{name: "zremrangebyscore", arity: 4, run: runOnSet, onSet: zremrange(item.ByScore), keys: oneKey, needs: access.Delete, flags: write, group: "sorted-set", since: "1.2.0", summary: "Removes the members between two scores."},
	{name: "zrevrange", arity: -4, run: runOnSet, onSet: zrangeBy(item.ByRank, descending), keys: oneKey, needs: access.Consume, flags: readonly, group: "sorted-set", since: "1.2.0", summary: "Is ZRANGE with REV."},
	{name: "zrevrangebylex", arity: -4, run: runOnSet, onSet: zrangeBy(item.ByName, descending), keys: oneKey, needs: access.Consume, flags: readonly, group: "sorted-set", since: "2.8.9", summary: "Is ZRANGE with BYLEX and REV."},
	{name: "zrevrangebyscore", arity: -4, run: runOnSet, onSet: zrangeBy(item.ByScore, descending), keys: oneKey, needs: access.Consume, flags: readonly, group: "sorted-set", since: "2.2.0", summary: "Is ZRANGE with BYSCORE and REV."},
	{name: "zrevrank", arity: -3, run: runOnSet, onSet: zrank(descending), keys: oneKey, needs: access.Consume, flags: readonly | fast, group: "sorted-set", since: "2.0.0", summary: "Returns a member's rank, counted from the highest score."},
	{name: "zscan", arity: -3, run: runOnSet, onSet: zscan, keys: oneKey, needs: access.Consume, flags: readonly, group: "sorted-set", since: "2.8.0", summary: "Returns the members a page at a time."},
	{name: "zscore", arity: 3, run: runOnSet, onSet: zscore, keys: oneKey, needs: access.Consume, flags: readonly | fast, group: "sorted-set", since: "1.2.0", summary: "Returns a member's score."},
}
