package redis

import (
	"math"

	"github.com/polylog-mq/polylog/internal/protocol/redis/resp"
	"github.com/polylog-mq/polylog/internal/record"
)

// fullCount is the default COUNT of XINFO STREAM FULL.
const fullCount = 10

// xinfoStream describes a stream; with FULL, also its groups and some entries.
func xinfoStream(s *session, args [][]byte) {
	st, ok := s.infoStream(args[2])
	if !ok {
		return
	}
	full, count := len(args) > 3, int64(fullCount)
	if full {
		switch {
		case !is(args[3], "full"), len(args) == 5, len(args) > 6, len(args) == 6 && !is(args[4], "count"):
			s.Error("ERR unknown subcommand or wrong number of arguments for '" + cut(args[1]) + "'. Try XINFO HELP.")
			return
		case len(args) == 6:
			count, ok = resp.Int(args[5])
			if !ok {
				s.Error(errInteger)
				return
			}
			if count < 0 {
				count = fullCount
			}
		}
	}
	maxPending := 0
	if full {
		maxPending = int(min(atMost(count), maxListed))
	}
	x, err := s.survey(st, maxPending)
	if err == nil && x.compacted {
		x.Len, err = s.compactedLength(st)
	}
	mark := len(s.B)
	if err == nil {
		err = s.describeStream(st, x, full, count)
	}
	if err != nil {
		s.B = s.B[:mark]
		s.Error(errorText(err))
	}
}

func (s *session) describeStream(st *stream, x *streamInfo, full bool, count int64) error {
	if full {
		s.Map(15)
	} else {
		s.Map(16)
	}
	s.number("length", x.Len)
	nodes := (x.Len + defaultTrimStep - 1) / defaultTrimStep // estimate of the radix tree nodes that Redis would use
	s.number("radix-tree-keys", nodes)
	s.number("radix-tree-nodes", nodes+1)
	s.String("last-generated-id")
	writeID(&s.Writer, x.LastID)
	s.String("max-deleted-entry-id")
	writeID(&s.Writer, x.Deleted)
	s.number("entries-added", x.Added)
	s.String("recorded-first-entry-id")
	writeID(&s.Writer, x.first)
	s.number("idmp-duration", x.state.Window.Seconds)
	s.number("idmp-maxsize", x.state.Window.Size)
	s.number("pids-tracked", int64(x.state.Producers))
	s.number("iids-tracked", int64(x.state.Messages))
	s.number("iids-added", x.state.Added)
	s.number("iids-duplicates", x.state.Duplicates)
	if full {
		s.String("entries")
		log, err := st.part.Log()
		if err != nil {
			return err
		}
		v := log.View()
		defer v.Release()
		if err := s.writeRange(&v, x.Start, v.End, atMost(count), s.maxReply()); err != nil {
			return err
		}
		s.String("groups")
		s.writeGroupsFull(x.groups)
		return nil
	}
	s.number("groups", int64(len(x.groups)))
	s.String("first-entry")
	if err := s.writeEdge(st, x.Start); err != nil {
		return err
	}
	s.String("last-entry")
	last, err := s.lastEntry(st, math.MaxInt64)
	if err != nil {
		return err
	}
	return s.writeEdge(st, last)
}

// number writes a name and a number.
func (s *session) number(name string, n int64) {
	s.String(name)
	s.Int(n)
}

// writeEdge writes the first entry from an offset on, null if there is none.
func (s *session) writeEdge(st *stream, at record.Offset) error {
	found := false
	err := s.walk(st.part, at, math.MaxInt64, 1, func(i id, r *record.Record) bool {
		found = true
		s.writeEntry(i, r)
		return false
	})
	if err == nil && !found {
		s.Null()
	}
	return err
}
