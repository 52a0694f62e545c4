package redis

import (
	"bytes"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/protocol/redis/resp"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// This file parses the commands that select a range of a sorted set.

// allMembers is the range of a whole set.
var allMembers = item.Range{Max: item.Bound{Rank: -1}, Count: -1}

// boundErrors are the replies to an invalid bound.
var boundErrors = [...]string{
	item.ByRank: errInteger, item.ByScore: "ERR min or max is not a float", item.ByName: "ERR min or max not valid string range item",
}

func parseSetBound(by item.By, arg []byte) (b item.Bound, ok bool) {
	if by == item.ByRank {
		b.Rank, ok = resp.Int(arg)
		return b, ok
	}
	arg, b.Exclusive = bytes.CutPrefix(arg, []byte("("))
	switch {
	case by == item.ByScore:
		b.Score, _, ok = resp.Float(bytes.TrimLeft(arg, " \t\n\v\f\r"))
		return b, ok || len(arg) == 0
	case b.Exclusive:
		b.Name = string(arg)
	case string(arg) == "-":
		b.Rank = -1
	case string(arg) == "+":
		b.Rank = 1
	case bytes.HasPrefix(arg, []byte("[")):
		b.Name = string(arg[1:])
	default:
		return b, false
	}
	return b, true
}

// onRange returns a call on the range r between the bounds args[2] and args[3].
func onRange(kind item.OperationKind, r item.Range, args [][]byte, reply func(*session, item.Result)) setCall {
	var minOK, maxOK bool
	r.Min, minOK = parseSetBound(r.By, args[2])
	r.Max, maxOK = parseSetBound(r.By, args[3])
	if !minOK || !maxOK {
		return setCall{refused: boundErrors[r.By]}
	}
	if r.Reverse && r.By != item.ByRank {
		r.Min, r.Max = r.Max, r.Min
	}
	return setCall{Operation: item.Operation{Kind: kind, Range: r}, reply: reply}
}

func zcard([][]byte) setCall {
	return setCall{Operation: item.Operation{Kind: item.Count, Range: allMembers}, reply: replyCount}
}

func zcount(by item.By) setParser {
	return func(args [][]byte) setCall {
		return onRange(item.Count, item.Range{By: by, Count: -1}, args, replyCount)
	}
}

func zremrange(by item.By) setParser {
	return func(args [][]byte) setCall {
		return onRange(item.RemoveRange, item.Range{By: by, Count: -1}, args, replyCount)
	}
}

func zrange(args [][]byte) setCall { return parseRange(item.Range{Count: -1}, true, args) }

func zrangeBy(by item.By, reverse bool) setParser {
	return func(args [][]byte) setCall {
		return parseRange(item.Range{By: by, Reverse: reverse, Count: -1}, false, args)
	}
}

// parseRange parses ZRANGE, or, unless general is set, an older command whose name fixes r.By and r.Reverse.
func parseRange(r item.Range, general bool, args [][]byte) setCall {
	reply, withScores := replyNames, false
	for i := 4; i < len(args); i++ {
		switch opt := args[i]; {
		case is(opt, "withscores"):
			reply, withScores = replyPairs, true
		case is(opt, "limit") && i+2 < len(args):
			var offsetOK, countOK bool
			r.Offset, offsetOK = resp.Int(args[i+1])
			r.Count, countOK = resp.Int(args[i+2])
			if !offsetOK || !countOK {
				return setCall{refused: errInteger}
			}
			i += 2
		case general && !r.Reverse && is(opt, "rev"):
			r.Reverse = true
		case general && r.By == item.ByRank && is(opt, "byscore"):
			r.By = item.ByScore
		case general && r.By == item.ByRank && is(opt, "bylex"):
			r.By = item.ByName
		default:
			return setCall{refused: errSyntax}
		}
	}
	switch {
	case r.By == item.ByRank && r.Count != -1:
		return setCall{refused: "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX"}
	case r.By == item.ByName && withScores:
		return setCall{refused: "ERR syntax error, WITHSCORES not supported in combination with BYLEX"}
	case r.By == item.ByRank:
		r.Offset = 0
	}
	return onRange(item.List, r, args, reply)
}

func zpop(reverse bool) setParser {
	return func(args [][]byte) setCall {
		c := setCall{Operation: item.Operation{Kind: item.Pop, Range: allMembers}, reply: replyFlat}
		c.Range.Reverse, c.Range.Count = reverse, 1
		switch {
		case len(args) > 3:
			c.refused = errSyntax
		case len(args) == 3:
			var ok bool
			c.Range.Count, ok = resp.Int(args[2])
			if !ok || c.Range.Count < 0 {
				c.refused = "ERR value is out of range, must be positive"
			}
			c.reply = replyPairs
		}
		return c
	}
}

func zscan(args [][]byte) setCall {
	cursor, ok := resp.Uint(args[2])
	if !ok {
		return setCall{refused: "ERR invalid cursor"}
	}
	var x scanning
	if refused := x.parse(args[3:]); refused != "" {
		return setCall{refused: refused}
	}
	if x.kind != "" {
		return setCall{refused: errSyntax}
	}
	op := item.Operation{Kind: item.Scan, Range: item.Range{Offset: int64(min(cursor, math.MaxInt64)), Count: x.count}}
	return setCall{Operation: op, reply: func(s *session, r item.Result) {
		pattern := x.compiled()
		members := slices.DeleteFunc(r.Members, func(m item.Member) bool { return !pattern.Match(m.Name) })
		s.Array(2)
		s.String(formatUint(uint64(r.N)))
		s.Array(2 * len(members))
		for _, m := range members {
			s.String(m.Name)
			s.Bulk(resp.AppendDouble(nil, m.Score))
		}
	}}
}
