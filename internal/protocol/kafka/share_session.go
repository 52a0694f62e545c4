package kafka

import (
	"bytes"
	"cmp"
	"slices"
	"sync"

	"github.com/polylog-mq/polylog/internal/broker/sharegroups"
)

// A share session (KIP-932) is a node's state for one member of a share group: the partitions
// that the member fetches from, and an epoch that orders its requests. The session ends when a
// request has the final epoch, or when the connection that opened it closes. The member's
// unacknowledged records are then released.

// shareMember names a share session.
type shareMember struct{ group, member string }

// topicPartition names a partition by the id of its topic.
type topicPartition struct {
	topic  [16]byte
	number int32
}

func (a topicPartition) compare(b topicPartition) int {
	return cmp.Or(bytes.Compare(a.topic[:], b.topic[:]), cmp.Compare(a.number, b.number))
}

// shareSession is one member's session. shareSessions.mu guards its fields.
type shareSession struct {
	locks *sharegroups.Session
	owner *session
	epoch int32            // of the next request
	parts []topicPartition // sorted; copied on write
}

// shareSessions holds a server's share sessions. The zero value is ready, and safe for
// concurrent use.
type shareSessions struct {
	mu       sync.Mutex
	byMember map[shareMember]*shareSession
	parts    int // total over all sessions
}

// open starts a session on a connection. It replaces the member's existing session, keeping its
// record locks.
func (t *shareSessions) open(owner *session, who shareMember) (code int16) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := &shareSession{owner: owner}
	var err error
	if old := t.byMember[who]; old != nil {
		s.locks = old.locks
		t.remove(who, old)
	} else if len(t.byMember) >= maxShareSessions {
		return errShareSessionLimitReached
	} else if s.locks, err = owner.server.opts.Broker.ShareGroups.OpenShareSession(who.group, who.member); err != nil {
		return errInvalidRequest
	}
	if t.byMember == nil {
		t.byMember = map[shareMember]*shareSession{}
	}
	if owner.shares == nil {
		owner.shares = map[shareMember]*shareSession{}
	}
	t.byMember[who], owner.shares[who] = s, s
	return errNone
}

func (t *shareSessions) remove(who shareMember, s *shareSession) {
	delete(t.byMember, who)
	delete(s.owner.shares, who)
	t.parts -= len(s.parts)
}

// advance applies a request to its session, and returns a copy of the updated session. After
// the final epoch the caller must close the session's record locks.
func (t *shareSessions) advance(who shareMember, epoch int32, add, forget []topicPartition) (_ shareSession, code int16) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.byMember[who]
	switch {
	case s == nil:
		return shareSession{}, errShareSessionNotFound
	case epoch == finalEpoch:
		t.remove(who, s)
		return shareSession{locks: s.locks}, errNone
	case epoch != s.epoch:
		return shareSession{}, errInvalidShareSessionEpoch
	}
	parts := withPartitions(s.parts, add, forget)
	if t.parts+len(parts)-len(s.parts) > maxSessionPartitions {
		return shareSession{}, errShareSessionLimitReached
	}
	t.parts += len(parts) - len(s.parts)
	s.parts, s.epoch = parts, nextEpoch(epoch)
	return *s, errNone
}

// withPartitions returns a sorted list of the first list's partitions, plus those of the second
// list, minus those of the third. If that changes nothing, it returns the first list itself.
func withPartitions(parts, add, forget []topicPartition) []topicPartition {
	has := func(list []topicPartition, p topicPartition) bool {
		_, ok := slices.BinarySearchFunc(list, p, topicPartition.compare)
		return ok
	}
	if len(forget) == 0 && !slices.ContainsFunc(add, func(p topicPartition) bool { return !has(parts, p) }) {
		return parts
	}
	parts = slices.Concat(parts, add)
	slices.SortFunc(parts, topicPartition.compare)
	slices.SortFunc(forget, topicPartition.compare)
	return slices.DeleteFunc(slices.Compact(parts), func(p topicPartition) bool { return has(forget, p) })
}

// disconnect ends the sessions that a connection has opened.
func (t *shareSessions) disconnect(owner *session) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for who, s := range owner.shares {
		t.remove(who, s)
		s.locks.Close(func() {})
	}
}
