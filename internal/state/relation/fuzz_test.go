package relation

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/testkit/roundtrip"
)

func FuzzChange(f *testing.F) {
	roundtrip.Fuzz(f, func(b []byte) (*Change, error) {
		c, _, err := DecodeChange(b)
		return c, err
	}, func(c *Change, dst []byte) []byte { return AppendChange(dst, c, []byte("job")) },
		&Change{Tenant: "t", Revision: 1, Drop: []Key{{true, "a"}}, Put: []Relation{{Name: "b", Kind: Table, Topic: "c", Captured: true}}})
}

func FuzzPage(f *testing.F) {
	f.Add([]byte{pageRelation, 0, 0, 1, 'a'}, (&Relation{Name: "a", Kind: Stream}).appendTo([]byte{pageVersion, 1}))
	roundtrip.FuzzPage(f, New, pageVersion, []byte{pageTenant, 0, 0, 0})
}
