package redis

import (
	"fmt"
	"testing"

	"github.com/polylog-mq/polylog/internal/testkit/roundtrip"
)

func FuzzID(f *testing.F) {
	roundtrip.Fuzz(f, func(b []byte) (id, error) { i, _ := parseID(b, 0); return i, nil },
		func(i id, dst []byte) []byte { return fmt.Appendf(dst, "+0%d-%d", uint64(i.Time), i.Seq) }, id{Time: 1, Seq: 1<<64 - 1})
}
