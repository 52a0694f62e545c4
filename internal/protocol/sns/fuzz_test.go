package sns

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/sqsmessage"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/testkit/roundtrip"
)

func FuzzForwarded(f *testing.F) {
	entries := []pendingEntry{{}, {err: aws.ErrUnavailable.Say("why")}}
	entries[0].message.Group, entries[0].message.Attributes = []byte("g"), []sqsmessage.Attribute{{Name: "a"}}
	roundtrip.FuzzFields(f, func(x *forwarded, c *codec.Fields) { x.fields(c); x.outcomes(c) }, &forwarded{"v", "t", 1, entries})
}
