package pubsub

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/lib/codec"
)

// An operation has a valid kind of name, and is refused without its last byte.
func FuzzOperation(f *testing.F) {
	for _, op := range []byte{opMessage, opCount, opLost, opHello, opStopped, opTable} {
		f.Add([]byte{op, 0, 1, 't', 1, 'c', 1, 'x'})
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		r := codec.NewReader(b)
		if x := readOperation(&r); r.Err() == nil {
			short := codec.NewReader(b[:len(b)-r.Len()-1])
			readOperation(&short)
			if short.Err() == nil || x.key.kind >= numKinds {
				t.Errorf("got %+v; without the last byte, %v", x, short.Err())
			}
		}
	})
}
