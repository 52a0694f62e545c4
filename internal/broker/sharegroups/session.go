package sharegroups

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/group"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// Session is a share group member's session at this node. Closing it releases its locks. Its
// methods may be called from any goroutine.
type Session struct {
	all           *Shares
	group, member string

	// mu is held while commands are proposed, so that no lock is acquired after Close has
	// released them.
	mu     sync.Mutex
	closed bool
	used   map[*shard.Partition]lease.ShareID // partitions in which it has acquired locks
}

// OpenShareSession creates a session. Errors: group.ErrInvalidGroup, group.ErrUnknownMember.
func (x *Shares) OpenShareSession(id, member string) (*Session, error) {
	if err := checkGroup(id); err != nil {
		return nil, err
	}
	if member == "" || len(member) > lease.MaxMemberLen {
		return nil, fmt.Errorf("%w: its id must have 1 to %d bytes", group.ErrUnknownMember, lease.MaxMemberLen)
	}
	return &Session{all: x, group: id, member: member, used: map[*shard.Partition]lease.ShareID{}}, nil
}

func checkGroup(id string) error {
	if id == "" || len(id) > lease.MaxGroupLen {
		return fmt.Errorf("%w: it must have 1 to %d bytes", group.ErrInvalidGroup, lease.MaxGroupLen)
	}
	return nil
}

// Prepare looks up the shares of a request, and creates those that the group fetches from for
// the first time. It may read the disk. done is called from any goroutine, nearly always before
// Prepare returns; failures are in the parts.
func (s *Session) Prepare(r *Request, done func()) {
	prepared := shard.Gather(len(r.Parts), func(error) { done() })
	for i := range r.Parts {
		p := &r.Parts[i]
		s.prepare(p, p.Fetch, prepared)
	}
}

func (s *Session) prepare(p *Part, mayOpen bool, done func(error)) {
	c := s.all.component(p.Partition.Shard())
	p.handle, p.Err = c.handle(s.group, p.Partition)
	switch version := c.Node.Routes.Version(); {
	case p.Partition.Deleted():
		p.Err = topic.ErrUnknownPartition
	case mayOpen && errors.Is(p.Err, lease.ErrUnknownShare):
		c.open(s.group, p.Partition, func(err error) {
			p.Err = err
			if err != nil {
				done(nil)
				return
			}
			s.prepare(p, false, done)
		})
		return
	case p.Err != nil:
	case atomicptr.Load(&p.handle.queue) == nil || atomicptr.Load(&p.handle.queue).version != version:
		c.queueSettings(p.Partition, func(settings *lease.Settings) {
			if settings == nil {
				p.Err = topic.ErrUnknownPartition
			} else {
				atomicptr.Store(&p.handle.queue, &queueSettings{settings, version})
			}
			done(nil)
		})
		return
	}
	done(nil)
}

// open creates a share if its group has members. Otherwise a late or stray fetch would leave
// state behind that belongs to no group.
func (c *component) open(id string, p *shard.Partition, done func(error)) {
	c.firstOffset(id, p, func(from record.Offset, err error) {
		if err != nil {
			done(err)
			return
		}
		c.Groups.ShareGroupActive(id, func(active bool, err error) {
			if err != nil || !active {
				done(cmp.Or(err, lease.ErrUnknownShare))
				return
			}
			cmd := lease.OpenShare{ShareKey: lease.ShareKey{Group: id, Partition: p.ID()}, From: from}
			c.shard.Propose(shard.KindShare, cmd.AppendTo(nil), func(_ any, err error) { done(err) })
		})
	})
}

// Exchange applies a prepared request's acknowledgements and acquires records. It calls done,
// from any goroutine, when that is committed or has failed; the results are in the parts. It
// may read the disk and write the log: the caller must hold no lock, as for Broker.Help.
func (s *Session) Exchange(r *Request, done func()) {
	steps := r.plan(s.member, s.all.opts.Definitions.GroupConfig(s.group))
	r.endWait()
	// Gather waits for one extra call, made after mu is released, so that done is not called
	// under mu.
	finished := shard.Gather(len(steps)+1, func(error) { done() })
	s.mu.Lock()
	for i := range steps {
		s.propose(&steps[i], finished)
	}
	s.mu.Unlock()
	finished(nil)
	if len(steps) > 0 {
		s.all.opts.Node.Host.Help()
	}
}

func (s *Session) propose(x *step, done func(error)) {
	finish := func(result any, err error) {
		x.finish(result, err)
		done(nil)
	}
	if s.closed {
		finish(nil, replica.ErrStopped)
		return
	}
	if len(x.Take) > 0 {
		s.used[x.part.Partition] = x.Share
	}
	const usualSize = 64
	x.part.handle.c.shard.ProposeQuietly(shard.KindShare, x.AppendTo(make([]byte, 0, usualSize)), finish)
}

// Close releases the records that the member has not acknowledged, which counts as a failed
// delivery, and calls done, from any goroutine. If that fails, the locks time out or are
// released by the next leader.
func (s *Session) Close(done func()) {
	s.mu.Lock()
	used := s.used
	s.closed, s.used = true, nil
	s.mu.Unlock()
	released := shard.Gather(len(used), func(error) { done() })
	for _, p := range slices.SortedFunc(maps.Keys(used), func(a, b *shard.Partition) int { return cmp.Compare(a.ID(), b.ID()) }) {
		s.all.component(p.Shard()).release(used[p], s.member, released)
	}
}
