package sharegroups

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// AppendResult implements shard.Component. An Exchange is proposed only by the leader, so its part
// of the result is left out.
func (*component) AppendResult(dst []byte, result any) []byte {
	r := result.(lease.ShareResult)
	return codec.AppendVarint(shard.AppendError(dst, r.Err), r.Redriven)
}

// ReadResult implements shard.Component.
func (*component) ReadResult(r *codec.Reader) any {
	return lease.ShareResult{Err: shard.ReadError(r), Redriven: shard.ReadInt64(r)}
}
