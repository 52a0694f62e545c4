package items

import (
	"bytes"
	"math"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// AppendResult implements shard.Component.
func (*component) AppendResult(dst []byte, result any) []byte {
	i := result.(*item.Item)
	if dst = codec.AppendBool(dst, i != nil); i == nil {
		return dst
	}
	return codec.AppendBytes(codec.AppendVarint(codec.AppendUvarint(dst, i.Version), i.Ends), i.Value)
}

// ReadResult implements shard.Component.
func (*component) ReadResult(r *codec.Reader) any {
	if !r.Bool() {
		return (*item.Item)(nil)
	}
	return &item.Item{Version: r.Uvarint(math.MaxUint64), Ends: record.LogTime(shard.ReadInt64(r)), Value: bytes.Clone(r.Bytes(math.MaxInt32))}
}
