package sns

import (
	"slices"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/sqsmessage"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/testkit/roundtrip"
)

func FuzzForwarded(f *testing.F) {
	entries := []pendingEntry{{}, {err: aws.ErrUnavailable.Say("why")}}
	entries[0].message.Group, entries[0].message.Attributes = []byte("g"), []sqsmessage.Attribute{{Name: "a"}}
	roundtrip.FuzzFields(f, (*forwarded).fields, &forwarded{"v", "t", 1, entries})
}

func FuzzOutcome(f *testing.F) {
	roundtrip.FuzzFields(f, (*outcome).fields, &outcome{aws.ErrUnavailable.Say("why"), "id", "1"})
}

// Released nodes expect the outcomes one after another, without a count.
func TestOutcomesOnTheWire(t *testing.T) {
	const body = "\x00\x00\x01a\x011" + "\x00\x00\x01b\x012"
	want := []outcome{{nil, "a", "1"}, {nil, "b", "2"}}
	if got := encodeOutcomes(want); string(got) != body {
		t.Errorf("encoded as %q", got)
	}
	if got, err := decodeOutcomes([]byte(body)); err != nil || !slices.Equal(got, want) {
		t.Errorf("decoded as %v, %v", got, err)
	}
	if _, err := decodeOutcomes([]byte(body[:len(body)-1])); err == nil {
		t.Error("a truncated answer is accepted")
	}
}
