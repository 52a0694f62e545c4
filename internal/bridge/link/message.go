package link

import "github.com/polylog-mq/polylog/internal/protocol/rabbit/field"

// Through prepends hop to the array in the named header, which records a message's
// route.
func Through(headers field.Table, name string, hop field.Table) field.Table {
	hops := field.Array(nil).Append(field.Value{Tag: field.TagTable, Raw: hop})
	if before, ok := headers.Get(name); ok && before.Tag == field.TagArray {
		hops = append(hops, before.Raw...)
	}
	return headers.Without(nil, name).AppendArray(name, hops)
}
