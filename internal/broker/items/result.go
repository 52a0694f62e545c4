package items

import (
	"bytes"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// AppendResult implements shard.Component.
func (*component) AppendResult(dst []byte, result any) []byte {
	return codec.AppendFields(dst, func(f *codec.Fields) { resultFields(f, &result) })
}

// ReadResult implements shard.Component.
func (*component) ReadResult(r *codec.Reader) (result any) {
	r.Fields(func(f *codec.Fields) { resultFields(f, &result) })
	if i, _ := result.(*item.Item); i != nil {
		i.Value = bytes.Clone(i.Value)
	}
	return result
}

// resultFields describes the result of an item.Put or an item.SetCommand.
func resultFields(f *codec.Fields, result *any) {
	results, ofSet := (*result).([]item.Result)
	f.Bool(&ofSet)
	if ofSet {
		resultsFields(f, &results)
		*result = results
		return
	}
	i, _ := (*result).(*item.Item)
	codec.Optional(f, &i, itemFields)
	*result = i
}
