package redis

import (
	"cmp"
	"errors"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/redisgroups"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// This file prevents stale reads in a cluster: on any node, a command sees every write that was
// acknowledged before it started.

// barrier returns when this node has applied everything that a shard has committed. If the
// client disconnects during the wait, the connection ends.
func (s *session) barrier(shard record.ShardID) error {
	b := s.server.opts.Broker
	if !b.Replicated(shard) {
		return nil
	}
	s.leavePoller()
	if len(s.flying) > 0 {
		s.help() // run pending appends first; see session.await
	}
	return b.AdmitChange(shard, func() bool { return s.client() != nil && s.checkAbandoned() })
}

// checkAbandoned is called when a command was held up. If the client has disconnected, it ends
// the session and returns true.
func (s *session) checkAbandoned() bool {
	s.leavePoller()
	if s.peer.awaitHungUp() {
		s.abandoned, s.over = true, true
	}
	return s.abandoned
}

// beginWrite is called before the session waits for its writes, and endWrite afterwards. If the
// wait is long, a hidden disconnect is exposed, so that the broker can drop the writes.
func (s *session) beginWrite() {
	switch {
	case !s.server.inCluster():
	case s.holdUpTimer == nil:
		s.holdUpTimer = s.server.opts.Clock.AfterFunc(shard.AbandonDelay/2, s.peer.exposeHangUp)
	default:
		s.holdUpTimer.Reset(shard.AbandonDelay / 2)
	}
}

func (s *session) endWrite() {
	if s.holdUpTimer != nil {
		s.holdUpTimer.Stop()
	}
}

// noteOutcome ends the session if a write was dropped because the client has disconnected. The
// commands after that write are as old as it is, but would no longer be held up.
func (s *session) noteOutcome(err error) {
	if errors.Is(err, broker.ErrUnavailable) && s.client() != nil {
		s.checkAbandoned()
	}
}

// client returns the session as a shard.Client, through which the broker can drop the commands
// of a disconnected client. It returns nil after CLIENT REPLY OFF: such a client may disconnect
// at any time and still expects its commands to run.
func (s *session) client() shard.Client {
	if s.quiet == silent {
		return nil
	}
	return s
}

// Gone implements shard.Client.
func (s *session) Gone() bool { return s.peer.hungUp() }

// admit calls Broker.AdmitRequest, which holds a request back while the node is out of contact
// with its cluster. The connection ends if the client has disconnected.
func (s *session) admit() error {
	b := s.server.opts.Broker
	if !b.Metadata.Delayed() || s.quiet == silent && !b.Metadata.Interrupted() { // with replies off, a disconnect must not cancel commands
		return nil
	}
	s.leavePoller()
	return b.AdmitRequest(s.checkAbandoned)
}

// hungUp implements peer.
func (c *conn) hungUp() bool { return listen.HungUp(c.nc) }

// awaitHungUp implements peer.
func (c *conn) awaitHungUp() bool { return listen.AwaitHungUp(c.nc) }

// exposeHangUp implements peer.
func (c *conn) exposeHangUp() { listen.ExposeHangUp(c.nc) }

// refresh brings this node up to date for a command's keys. A command that has the "prompt"
// flag is validated by the shard, so the node only needs to know that the stream exists, unless
// the command also has the "overriding" flag.
func (s *session) refresh(c *command, args [][]byte) error {
	if !s.server.inCluster() {
		return nil
	}
	if c.name != "xadd" { // only its steps leave the poller by themselves in a cluster
		s.leavePoller()
	}
	// A transaction is admitted as a whole, by its EXEC, unless it is held up halfway.
	if s.multi.running {
		previous := s.multi.started
		s.multi.started = s.server.opts.Clock.Mono()
		if s.multi.started-previous >= shard.AbandonDelay && s.client() != nil {
			s.checkAbandoned()
		}
	}
	if s.abandoned {
		return broker.ErrAbandoned
	}
	if !s.multi.running && (c.needs != 0 || c.group == pubsubGroup || c.has(write|readonly) || c.name == "exec") {
		if err := s.admit(); err != nil {
			if s.multi.begun && c.name == "exec" {
				s.multi = transaction{}
			}
			return err
		}
	}
	if c.has(keyspace) {
		return s.refreshAll()
	}
	if c.name == "mget" {
		return s.refreshValues(args[1:])
	}
	for _, key := range c.keysOf(args) {
		st, is, err := s.find(key)
		if err != nil {
			return err
		}
		if is == isStream && c.has(prompt) && !c.has(overriding) && st.part.Settings() != nil {
			continue
		}
		if err := s.refreshKey(key); err != nil {
			return err
		}
	}
	return nil
}

func (s *session) refreshKey(key []byte) error {
	st, is, err := s.find(key)
	if err != nil {
		return err
	}
	if is == isStream && st.part.Replica() != nil { // the stream's replica also knows whether the stream was deleted
		if err := s.barrier(st.part.Shard()); err != nil || !st.part.Deleted() {
			return err
		}
	}
	if err := s.barrier(record.MetadataShard); err != nil {
		return err
	}
	if st, is, err = s.find(key); err != nil {
		return err
	}
	if is == isStream {
		return s.barrier(st.part.Shard())
	}
	return s.barrier(s.server.opts.Broker.Items.ItemShard(s.itemKey(key), true))
}

// refreshValues brings this node up to date for strings and sorted sets, with one barrier for each of their shards.
func (s *session) refreshValues(keys [][]byte) error {
	var refreshed []record.ShardID
	for _, key := range keys {
		if id := s.server.opts.Broker.Items.ItemShard(s.itemKey(key), true); !slices.Contains(refreshed, id) {
			if err := s.barrier(id); err != nil {
				return err
			}
			refreshed = append(refreshed, id)
		}
	}
	return nil
}

// refreshAll runs a read barrier on all shards concurrently.
func (s *session) refreshAll() (err error) {
	shards := append(s.server.opts.Broker.Shards(), record.MetadataShard)
	answers := make(chan error, len(shards))
	for _, shard := range shards {
		s.server.opts.Broker.ReadBarrier(shard, func(err error) { answers <- err })
	}
	for range shards {
		err = cmp.Or(<-answers, err)
	}
	return err
}

// group returns a stream's consumer group. If the group is still missing after a barrier, or st
// is nil, it returns redisstream.ErrUnknown.
func (s *session) group(st *stream, name []byte) (*redisgroups.Group, error) {
	if st == nil {
		return nil, redisstream.ErrUnknown
	}
	groups := s.server.opts.Broker.RedisGroups
	if g, err := groups.Find(st.part, name); g != nil || err != nil {
		return g, err
	}
	behind := s.barrier(st.part.Shard())
	g, err := groups.Find(st.part, name)
	if g != nil {
		return g, nil
	}
	return nil, cmp.Or(behind, err, redisstream.ErrUnknown)
}

// knownGroup is session.group for a command that the shard validates, and that should not wait. It
// may return a remote group that has been deleted.
func (s *session) knownGroup(st *stream, name []byte) (*redisgroups.Group, error) {
	if st != nil {
		if g := s.server.opts.Broker.RedisGroups.Group(st.part, name); g != nil {
			return g, nil
		}
	}
	return s.group(st, name)
}
