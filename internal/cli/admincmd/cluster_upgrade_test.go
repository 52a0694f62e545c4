package admincmd

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/state/member"
)

func TestAnOldNodeDoesNotFinishAnUpgrade(t *testing.T) {
	for _, c := range []struct {
		highest    uint32
		own, other string
		final      bool
	}{
		{member.HighestLevel - 1, "old", "new", false},
		{member.HighestLevel - 1, "old", "old", true},
		{member.HighestLevel, "new", "newer", true},
	} {
		s := apitypes.Cluster{Node: 1, HighestLevel: c.highest, Nodes: []apitypes.ClusterNode{
			{ID: 1, Alive: true, Version: c.own}, {ID: 2, Alive: true, Version: c.other}, {ID: 3},
		}}
		if err := checkUpgraded(&s); (err == nil) != c.final {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
