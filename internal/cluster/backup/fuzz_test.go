package backup

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/store"
	"github.com/polylog-mq/polylog/internal/testkit/roundtrip"
)

func FuzzBaseObject(f *testing.F) {
	seed := new(baseEncoder)
	seed.Page([]byte("k"), []byte("v"))
	seed.LocalStart(1, 2)
	seed.Run(&store.Run{Partition: 1, Base: 2, Last: 3, LogTime: 4}, []byte("data"))
	roundtrip.Fuzz(f, func(b []byte) (*baseEncoder, error) {
		e := new(baseEncoder)
		return e, decodeBase(b, e)
	}, func(e *baseEncoder, dst []byte) []byte { return append(dst, e.object...) }, seed)
}

func FuzzLogObject(f *testing.F) {
	roundtrip.Fuzz(f, func(b []byte) ([]store.Entry, error) { return decodeLog(b, logObject{first: 1, last: 2}) },
		func(e []store.Entry, dst []byte) []byte { return appendEntry(appendEntry(dst, &e[0]), &e[1]) },
		[]store.Entry{{Term: 1, Kind: 2, Data: []byte("data")}, {Term: 3}})
}
