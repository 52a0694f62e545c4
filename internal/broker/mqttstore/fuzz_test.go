package mqttstore

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/testkit/roundtrip"
)

func FuzzEntry(f *testing.F) {
	roundtrip.FuzzFields(f, (*entry).fields, &entry{connected: true, since: 1, will: &Will{Topic: "a"}, state: []byte("s")})
}

func FuzzRetained(f *testing.F) {
	roundtrip.FuzzFields(f, (*Retained).fields, &Retained{ClientID: "c", QoS: 1, Published: 2, Payload: []byte("p")})
}

func FuzzPeerMessage(f *testing.F) {
	roundtrip.FuzzFields(f, (*message).fields, &message{kind: 1, number: 2, byOperator: true})
}
