package membership

import (
	"fmt"
	"strconv"

	"github.com/polylog-mq/polylog/internal/state/member"
)

// level is text so that the linker can set it: the test of rolling upgrades needs a build
// that is one level ahead.
var level = "1"

// Level returns the highest level that this program knows; see member.SetLevel.
func Level() uint32 {
	n, err := strconv.ParseUint(level, 10, 32)
	if err != nil {
		panic(fmt.Sprintf("built with level %q", level))
	}
	return uint32(n)
}

// raiseLevel logs the highest level that all nodes support, once all have run with it
// for Options.UpgradeAfter. Until then each node can be downgraded.
func (m *Manager) raiseLevel(s *member.Snapshot) {
	common := Level()
	for _, n := range s.Nodes() {
		r := m.reports.get(n.ID)
		if r == nil || r.Uptime < m.o.UpgradeAfter.Milliseconds() {
			return
		}
		common = min(common, r.Level)
	}
	if common <= s.Level() || m.planning.Swap(true) {
		return
	}
	m.broker.ChangeMembers(&member.SetLevel{Level: common}, func(_ member.Result, err error) {
		if m.planning.Store(false); err == nil {
			m.o.Logger.Info("the upgrade is final: older programs are refused from now on", "level", common)
		}
	})
}
