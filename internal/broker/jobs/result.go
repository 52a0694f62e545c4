package jobs

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/job"
)

// AppendResult implements shard.Component. A Claim is proposed only by the leader, so its Progress
// is left out.
func (*component) AppendResult(dst []byte, result any) []byte {
	return codec.AppendVarint(dst, result.(job.Result).Next)
}

// ReadResult implements shard.Component.
func (*component) ReadResult(r *codec.Reader) any {
	return job.Result{Next: record.Offset(shard.ReadInt64(r))}
}
