package mqtt

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/protocol/mqtt/wire"
	"github.com/polylog-mq/polylog/internal/testkit/roundtrip"
)

func FuzzSavedState(f *testing.F) {
	roundtrip.FuzzFields(f, (*savedState).fields, &savedState{3, []subscription{{group: "g", filter: "a/#"}}, []uint64{7}})
}

func FuzzStoredWill(f *testing.F) {
	roundtrip.FuzzFields(f, (*storedWill).fields, &storedWill{exchange: []byte("e"), version: wire.V5, message: retained("a", "x")})
}
