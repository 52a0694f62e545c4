package member

import (
	"math"

	"github.com/polylog-mq/polylog/internal/record"
)

// RewindTime follows log time back to now, so that no invitation lasts longer than InvitationTime.
func (s *State) RewindTime(now record.LogTime) {
	for _, hash := range s.outdated(math.MaxInt64) {
		i := s.snapshot.invitations[hash]
		i.until = min(i.until, now+InvitationTime)
		s.setInvitation(hash, i)
	}
}
