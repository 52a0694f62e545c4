package shard

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// BodyVersion is the first byte of an entry's body; commands follow (see docs/format/entry.md).
// Integers are little-endian.
const BodyVersion = 1

// Kind says which part of the state machine a command is for. The
// numbers are logged: they never change their meaning.
type Kind uint8

// The kinds of commands. A new kind must have a number below 32 if it is for data shards, and
// 32 or more if it is for the metadata group.
const (
	KindAppend   Kind = 1 // record batches for partitions
	KindTopic    Kind = 2 // topic.ShardCommand
	KindGroup    Kind = 3 // group.Command
	KindCatalog  Kind = 4 // topic.CatalogCommand, in the metadata group
	KindTxn      Kind = 5 // txn.Command
	KindMark     Kind = 6 // Mark: enlists a producer or ends a transaction
	KindLease    Kind = 7 // lease.Command
	KindMove     Kind = 8 // a move of dead letters
	KindSchedule Kind = 9 // a command about scheduled messages
	// KindSequenced is the origin header of a command that came through a proposal queue. (10
	// is a PageKind.)
	KindSequenced   Kind = 11
	KindRedisStream Kind = 12 // redisstream.Command
	KindItem        Kind = 13 // item.Put
	KindCountedMove Kind = 14 // a move that says what became of each dead letter
	KindClaim       Kind = 15 // claims a deduplication key, or fulfills its claim
	KindShare       Kind = 18 // lease.ShareCommand

	KindBundle Kind = 20 // several commands as one, see Bundle
	KindTask   Kind = 21 // job.TaskCommand
	KindTier   Kind = 22 // tier.Command

	KindMirror Kind = 28 // topic.MirrorCommand
	KindIntent Kind = 29 // intent.Command; see Step

	KindRoute  Kind = 32 // route.Command, in the metadata group
	KindAccess Kind = 33 // access.Command, in the metadata group

	KindParameter Kind = 34 // parameter.Command, in the metadata group
	KindMember    Kind = 35 // member.Command, in the metadata group
	KindSetting   Kind = 41 // dynamic.Alter, in the metadata group
	KindSubject   Kind = 42 // subject.Command, in the metadata group
	KindJob       Kind = 43 // job.Command, in the metadata group
	KindRelation  Kind = 44 // relation.Change, in the metadata group

	KindTierLocation Kind = 45 // tier.LocationCommand, in the metadata group
	KindBackup       Kind = 46 // backup.Command, in the metadata group
	KindGuarded      Kind = 47 // a route or catalog command with a precondition, in the metadata group
	KindUnroutable   Kind = 49 // unroutable.Add, in the metadata group
)

// ofMetadata reports whether commands of this kind are for the metadata group. All others are
// for data shards.
func (k Kind) ofMetadata() bool { return k == KindCatalog || k >= KindRoute }

const (
	commandHeader = 5 // kind, length
	appendHeader  = 3 // flags, number of targets
	// TargetSize is the size of an encoded Target: partition and priority.
	TargetSize = 9
)

// ErrBody reports a malformed entry body.
var ErrBody = errors.New("malformed entry")

// BeginCommand appends the header of a command, whose length EndCommand fills
// in.
func BeginCommand(dst []byte, k Kind) []byte {
	return append(dst, byte(k), 0, 0, 0, 0)
}

// EndCommand ends the command that began at start.
func EndCommand(dst []byte, start int) {
	binary.LittleEndian.PutUint32(dst[start+1:], uint32(len(dst)-start-commandHeader))
}

// extendCommand adds n spliced bytes to the length of the command that began at start.
func extendCommand(dst []byte, start, n int) {
	size := dst[start+1:]
	binary.LittleEndian.PutUint32(size, binary.LittleEndian.Uint32(size)+uint32(n))
}

// Target is a partition that an append command writes to, with the records' priority there.
type Target struct {
	Partition record.PartitionID
	Priority  uint8
}

// The bits of an append's flags.
const (
	appendHasInfo  = 1 << iota // a BatchInfo follows the targets
	appendRefused              // there are no targets and no batches
	appendHasConds             // the conditions of each batch follow the BatchInfo, see Conditions
	appendFlags    = 1<<iota - 1
)

// BatchInfo describes the batches of an append, so that Apply need not parse them.
type BatchInfo struct {
	TTL   int64 // ms; -1: the queue's TTL
	Delay int64 // ms; 0: the queue's delay, -1: none
	Bytes int64 // total body size of the records
}

// appendPublish appends the header of an append command that has a BatchInfo. conds is empty if
// no batch has conditions. Otherwise it holds the encoded conditions of every batch, each with
// that batch's body size.
func appendPublish(dst []byte, targets []Target, f *BatchInfo, conds []byte) []byte {
	start := len(dst)
	dst = appendTargets(dst, targets...)
	dst[start] |= appendHasInfo
	dst = codec.AppendVarint(dst, f.TTL)
	dst = codec.AppendVarint(dst, f.Delay)
	dst = codec.AppendVarint(dst, f.Bytes)
	if len(conds) > 0 {
		dst[start] |= appendHasConds
		dst = codec.AppendBytes(dst, conds)
	}
	return dst
}

// appendTargets appends the part of an append command before its batches.
func appendTargets(dst []byte, targets ...Target) []byte {
	dst = append(dst, 0) // flags
	dst = binary.LittleEndian.AppendUint16(dst, uint16(len(targets)))
	for _, t := range targets {
		dst = binary.LittleEndian.AppendUint64(dst, uint64(t.Partition))
		dst = append(dst, t.Priority)
	}
	return dst
}

// Body walks over the commands of an entry.
type Body struct {
	data []byte
	// pos is where the next command begins within data.
	pos int
}

// OpenBody returns an iterator over the commands in data.
func OpenBody(data []byte) (Body, error) {
	if len(data) == 0 {
		return Body{}, fmt.Errorf("%w: it is empty", ErrBody)
	}
	if data[0] != BodyVersion {
		return Body{}, fmt.Errorf("%w: version %d, this program knows %d", ErrBody, data[0], BodyVersion)
	}
	return Body{data: data, pos: 1}, nil
}

// More reports whether a command follows.
func (b *Body) More() bool { return b.pos < len(b.data) }

// Next returns the next command. The payload aliases the entry's body, and ends at the new
// value of b.pos.
func (b *Body) Next() (Kind, []byte, error) {
	rest := b.data[b.pos:]
	if len(rest) < commandHeader {
		return 0, nil, fmt.Errorf("%w: %d bytes at %d are no command", ErrBody, len(rest), b.pos)
	}
	n := uint64(binary.LittleEndian.Uint32(rest[1:]))
	if n > uint64(len(rest)-commandHeader) {
		return 0, nil, fmt.Errorf("%w: the command at %d needs %d bytes of %d", ErrBody, b.pos, n, len(rest)-commandHeader)
	}
	b.pos += commandHeader + int(n)
	return Kind(rest[0]), rest[commandHeader : commandHeader+n], nil
}

// splitAppend decodes an append command. If it has no BatchInfo, f.Bytes is -1.
func splitAppend(payload []byte) (targets targetList, f BatchInfo, conds, batches []byte, err error) {
	f = BatchInfo{TTL: -1, Bytes: -1}
	if len(payload) < appendHeader || payload[0] > appendFlags {
		return nil, f, nil, nil, fmt.Errorf("%w: the header of an append", ErrBody)
	}
	n := int(binary.LittleEndian.Uint16(payload[1:]))
	batches = payload[appendHeader:]
	if payload[0] == appendRefused && n == 0 && len(batches) == 0 {
		return nil, f, nil, nil, nil
	}
	if n == 0 || n > MaxTargets || len(batches) < n*TargetSize || payload[0]&appendRefused != 0 ||
		payload[0]&(appendHasInfo|appendHasConds) == appendHasConds {
		return nil, f, nil, nil, fmt.Errorf("%w: an append with %d targets in %d bytes", ErrBody, n, len(payload))
	}
	targets, batches = targetList(batches[:n*TargetSize]), batches[n*TargetSize:]
	if payload[0]&appendHasInfo != 0 {
		r := codec.NewReader(batches)
		f = BatchInfo{TTL: r.Varint(-1, math.MaxInt64), Delay: r.Varint(-1, math.MaxInt64), Bytes: r.Varint(0, math.MaxInt64)}
		if payload[0]&appendHasConds != 0 {
			conds = r.Bytes(len(payload))
		}
		if r.Err() != nil {
			return nil, f, nil, nil, fmt.Errorf("%w: the batch info of an append: %w", ErrBody, r.Err())
		}
		batches = batches[len(batches)-r.Len():]
	}
	return targets, f, conds, batches, nil
}

// targetList is the targets of an append command in their logged form.
type targetList []byte

func (t targetList) len() int { return len(t) / TargetSize }

func (t targetList) at(i int) Target {
	b := t[i*TargetSize:]
	return Target{record.PartitionID(binary.LittleEndian.Uint64(b)), b[8]}
}
