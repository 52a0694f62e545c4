package coordinator

import (
	"math"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/state/group"
	"github.com/polylog-mq/polylog/internal/state/txn"
)

// AppendResult implements shard.Component. Joins, syncs and heartbeats are proposed only by the
// leader, so their replies are left out.
func (*groups) AppendResult(dst []byte, result any) []byte {
	r := result.(group.Reply)
	return shard.AppendErrors(shard.AppendError(dst, r.Err), r.Each)
}

// ReadResult implements shard.Component.
func (*groups) ReadResult(r *codec.Reader) any {
	return group.Reply{Err: shard.ReadError(r), Each: shard.ReadErrors(r)}
}

// AppendResult implements shard.Component.
func (*txns) AppendResult(dst []byte, result any) []byte {
	r := result.(txn.Reply)
	dst = codec.AppendVarint(codec.AppendVarint(shard.AppendError(dst, r.Err), r.Producer), r.Epoch)
	return codec.AppendBool(codec.AppendUvarint(dst, r.Number), r.Waiting)
}

// ReadResult implements shard.Component.
func (*txns) ReadResult(r *codec.Reader) any {
	return txn.Reply{
		Err: shard.ReadError(r), Producer: shard.ReadInt64(r), Epoch: int16(r.Varint(math.MinInt16, math.MaxInt16)),
		Number: r.Uvarint(math.MaxUint64), Waiting: r.Bool(),
	}
}
