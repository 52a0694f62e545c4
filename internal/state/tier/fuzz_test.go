package tier

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/testkit/roundtrip"
)

func FuzzCommand(f *testing.F) {
	roundtrip.Fuzz[Command](f, DecodeCommand, Command.AppendTo, &Begin{1, 2, 3},
		&Add{Object{Name: 1, First: 2, Last: 3, Size: 4}}, &Abort{1}, &Deleted{[]uint64{1, 2}})
}

func FuzzLocationCommand(f *testing.F) {
	roundtrip.Fuzz[LocationCommand](f, DecodeLocationCommand, LocationCommand.AppendTo,
		&Propose{Place{"url", 1, 2}, 3}, &Confirm{1, 2}, &Cancel{1}, &SetTimeline{1, 2})
}

func FuzzIndexPage(f *testing.F) {
	roundtrip.FuzzPage(f, NewIndex, pageVersion, []byte{pageLive}, []byte{pageBegun}, []byte{pageReleased})
}

func FuzzLocationPage(f *testing.F) { roundtrip.FuzzPage(f, NewLocation, pageVersion, []byte{0}) }
