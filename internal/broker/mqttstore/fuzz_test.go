package mqttstore

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/testkit/roundtrip"
)

func FuzzEntry(f *testing.F) {
	roundtrip.FuzzFields(f, (*entry).fields, &entry{connected: true, since: 1, will: &Will{Topic: "a"}, state: []byte("s")})
}
