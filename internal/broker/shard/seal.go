package shard

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// deleteSealed has the metadata group delete the topic of a sealed partition, if this node leads the shard
// (ADR 91). It repeats the command until the catalog has answered; the next leader starts again from the seal.
func (s *Shard) deleteSealed(st *topic.Partition) {
	if !st.Sealed() || st.Dropped() || !s.Leads() || s.Closed() {
		return
	}
	term := s.Term()
	s.node.Proposer(record.MetadataShard).ProposeOwn(KindCatalog, st.Deletion().AppendTo(nil), func(_ any, err error) {
		if err == nil || errors.Is(err, topic.ErrUnknownTopic) || errors.Is(err, replica.ErrStopped) {
			return
		}
		s.node.Clock.AfterFunc(ResendDelay, func() {
			s.Post(func() {
				if s.Term() == term {
					s.deleteSealed(st)
				}
			})
		})
	})
}
