package redis

import (
	"math"

	"github.com/polylog-mq/polylog/internal/protocol/redis/resp"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// This file parses the commands that name members of a sorted set.

var addFlags = map[string]item.AddFlags{
	"nx": item.OnlyNew, "xx": item.OnlyExisting, "gt": item.OnlyGreater, "lt": item.OnlyLess, "ch": item.CountChanged, "incr": item.Increment,
}

func zadd(args [][]byte) setCall    { return parseAdd(0, args[2:]) }
func zincrby(args [][]byte) setCall { return parseAdd(item.Increment, args[2:]) }

// parseAdd parses further flags, and then pairs of score and member.
func parseAdd(f item.AddFlags, args [][]byte) setCall {
	for ; len(args) > 0 && addFlags[fold(args[0])] != 0; args = args[1:] {
		f |= addFlags[fold(args[0])]
	}
	switch only := f & (item.OnlyNew | item.OnlyGreater | item.OnlyLess); {
	case len(args) == 0 || len(args)%2 != 0:
		return setCall{refused: errSyntax}
	case f&item.OnlyNew != 0 && f&item.OnlyExisting != 0:
		return setCall{refused: "ERR XX and NX options at the same time are not compatible"}
	case only&(only-1) != 0:
		return setCall{refused: "ERR GT, LT, and/or NX options at the same time are not compatible"}
	case f&item.Increment != 0 && len(args) > 2:
		return setCall{refused: "ERR INCR option supports a single increment-element pair"}
	}
	c := setCall{Operation: item.Operation{Kind: item.Add, Flags: f, Members: make([]item.Member, len(args)/2)}, reply: replyCount}
	for i := range c.Members {
		score, inRange, _ := resp.Float(args[2*i])
		if !inRange {
			return setCall{refused: "ERR value is not a valid float"}
		}
		c.Members[i] = item.Member{Name: string(args[2*i+1]), Score: score}
	}
	if f&item.Increment != 0 {
		c.reply = replyIncremented
	}
	return c
}

func replyIncremented(s *session, r item.Result) {
	switch {
	case len(r.Members) == 0:
		s.Null()
	case math.IsNaN(r.Members[0].Score):
		s.Error("ERR resulting score is not a number (NaN)")
	default:
		s.Double(r.Members[0].Score)
	}
}

// onMembers returns an operation on the named members.
func onMembers(kind item.OperationKind, names [][]byte) item.Operation {
	op := item.Operation{Kind: kind, Members: make([]item.Member, len(names))}
	for i, name := range names {
		op.Members[i].Name = string(name)
	}
	return op
}

func zrem(args [][]byte) setCall {
	return setCall{Operation: onMembers(item.Remove, args[2:]), reply: replyCount}
}

func zscore(args [][]byte) setCall {
	return setCall{Operation: onMembers(item.Scores, args[2:]), reply: replyScores}
}

func zmscore(args [][]byte) setCall {
	return setCall{Operation: onMembers(item.Scores, args[2:]), reply: func(s *session, r item.Result) {
		s.Array(len(r.Members))
		replyScores(s, r)
	}}
}

func zrank(reverse bool) setParser {
	return func(args [][]byte) setCall {
		withScore := len(args) == 4
		switch {
		case len(args) > 4:
			return setCall{refused: "ERR wrong number of arguments for '" + fold(args[0]) + "' command"}
		case withScore && !is(args[3], "withscore"):
			return setCall{refused: errSyntax}
		}
		op := onMembers(item.Rank, args[2:3])
		op.Range.Reverse = reverse
		return setCall{Operation: op, reply: func(s *session, r item.Result) {
			switch found := len(r.Members) > 0; {
			case found && withScore:
				s.Array(2)
				s.Int(r.N)
				s.Double(r.Members[0].Score)
			case found:
				s.Int(r.N)
			case withScore:
				s.NullArray()
			default:
				s.Null()
			}
		}}
	}
}
