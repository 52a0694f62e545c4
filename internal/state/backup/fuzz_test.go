package backup

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/testkit/roundtrip"
)

func FuzzCommand(f *testing.F) {
	roundtrip.Fuzz[Command](f, DecodeCommand, Command.AppendTo, &Begin{1, 2, "url", 3}, &AddCut{
		1,
		Cut{Time: 2, Positions: []Position{{Index: 3, Term: 4}}},
	},
		&SetKept{1, Kept{Count: 2, Horizon: []GroupIndex{{3, 4}}}}, &Request{true}, &Restore{"url", 1}, &Resume{})
}

func FuzzPage(f *testing.F) { roundtrip.FuzzPage(f, New, pageVersion, []byte(pageKey)) }
