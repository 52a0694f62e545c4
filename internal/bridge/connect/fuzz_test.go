package connect

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/testkit/roundtrip"
)

func FuzzPosition(f *testing.F) {
	roundtrip.FuzzFields(f, (*position).fields, &position{}, &position{
		source:   []byte("s"),
		inputs:   make([]inputPosition, 1),
		evidence: new(evidence),
	})
}
