package membership

import "github.com/polylog-mq/polylog/internal/replica"

// GroupsAhead is replica.Host.GroupsAhead.
func (m *Manager) GroupsAhead() []replica.GroupAhead { return m.host.GroupsAhead() }
