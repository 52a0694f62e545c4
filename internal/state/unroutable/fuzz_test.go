package unroutable

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/testkit/roundtrip"
)

func FuzzAdd(f *testing.F) {
	roundtrip.Fuzz(f, DecodeAdd, (*Add).AppendTo, &Add{Node: 1, Batch: 2, Increments: []Increment{{Exchange: Exchange{3, true}}}})
}

func FuzzPage(f *testing.F) {
	roundtrip.FuzzPage(f, New, pageVersion, []byte{pageNode, 8: 1}, []byte{pageDefaultExchange, 8: 1})
}
