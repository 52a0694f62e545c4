package redisgroups

import (
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// The first byte of an encoded result, which names its type.
const (
	resultCount = iota
	resultTaken
	resultEntries
	resultSwept
	resultReclaimed
	resultOutcomes
)

// AppendResult implements shard.Component.
func (*component) AppendResult(dst []byte, result any) []byte {
	switch r := result.(type) {
	case int:
		return codec.AppendVarint(append(dst, resultCount), r)
	case redisstream.Taken:
		return codec.AppendVarint(codec.AppendVarint(append(dst, resultTaken), r.Skipped), r.N)
	case []redisstream.PendingEntry:
		return shard.AppendList(append(dst, resultEntries), r, appendResultEntry)
	case *redisstream.Swept:
		dst = shard.AppendList(append(dst, resultSwept), r.Claimed, appendResultEntry)
		return shard.AppendEntryID(shard.AppendList(dst, r.Missing, shard.AppendEntryID), r.Next)
	case redisstream.Reclaimed:
		return shard.AppendList(codec.AppendVarint(append(dst, resultReclaimed), r.At), r.PendingEntries, appendResultEntry)
	case []redisstream.Outcome:
		return shard.AppendList(append(dst, resultOutcomes), r, func(dst []byte, o redisstream.Outcome) []byte { return append(dst, byte(o)) })
	}
	panic(fmt.Sprintf("redisgroups: a result of type %T", result))
}

// ReadResult implements shard.Component.
func (*component) ReadResult(r *codec.Reader) any {
	switch typ := r.Byte(); typ {
	case resultCount:
		return int(shard.ReadInt64(r))
	case resultTaken:
		return redisstream.Taken{Skipped: int(shard.ReadInt64(r)), N: int(shard.ReadInt64(r))}
	case resultEntries:
		return shard.ReadList(r, readResultEntry)
	case resultSwept:
		return &redisstream.Swept{
			Claimed: shard.ReadList(r, readResultEntry),
			Missing: shard.ReadList(r, shard.ReadEntryID),
			Next:    shard.ReadEntryID(r),
		}
	case resultReclaimed:
		return redisstream.Reclaimed{At: record.LogTime(shard.ReadInt64(r)), PendingEntries: shard.ReadList(r, readResultEntry)}
	case resultOutcomes:
		return shard.ReadList(r, func(r *codec.Reader) redisstream.Outcome { return redisstream.Outcome(r.Byte()) })
	default:
		r.Fail("a result of unknown type %d", typ)
		return nil
	}
}

func appendResultEntry(dst []byte, e redisstream.PendingEntry) []byte {
	dst = codec.AppendVarint(codec.AppendVarint(shard.AppendEntryID(dst, e.ID), e.Offset), e.Delivered)
	return codec.AppendUvarint(codec.AppendVarint(dst, e.Count), e.Consumer)
}

func readResultEntry(r *codec.Reader) redisstream.PendingEntry {
	return redisstream.PendingEntry{
		ID: shard.ReadEntryID(r), Offset: record.Offset(shard.ReadInt64(r)), Delivered: record.LogTime(shard.ReadInt64(r)),
		Count: shard.ReadInt64(r), Consumer: uint32(r.Uvarint(math.MaxUint32)),
	}
}
