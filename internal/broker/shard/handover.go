package shard

import (
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
)

// pauseTime bounds how long a leader prepares a hand-over.
const pauseTime = time.Second

// HandOver is replica.Group.HandOver, once the shard's deliveries have stopped and those
// on their way have reached the other nodes.
func (n *Node) HandOver(id record.ShardID, to record.NodeID, done func(error)) {
	s := n.Shard(id)
	if s == nil || s.talker == nil {
		n.member(id).group.HandOver(to, done)
		return
	}
	transfer := sync.OnceFunc(func() {
		s.group.HandOver(to, func(err error) {
			s.Post(s.talker.Resume)
			done(err)
		})
	})
	s.Post(func() {
		n.Clock.AfterFunc(pauseTime, transfer)
		// The request is sent after the deliveries, so its reply proves they arrived.
		s.talker.Pause(func() { s.AwaitMembers(0, transfer) })
	})
}
