package link

import "github.com/polylog-mq/polylog/internal/protocol/amqp/wire"

// Through prepends hop to the array in the named header, which records a message's
// route.
func Through(headers wire.Table, name string, hop wire.Table) wire.Table {
	hops := wire.Array(nil).Append(wire.Value{Tag: wire.TagTable, Raw: hop})
	if before, ok := headers.Get(name); ok && before.Tag == wire.TagArray {
		hops = append(hops, before.Raw...)
	}
	return headers.Without(nil, name).AppendArray(name, hops)
}
