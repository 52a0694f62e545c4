package coordinator

import (
	"encoding/binary"
	"errors"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/group"
)

// holdWait is how long a change of a share group waits for another one to end.
const holdWait = 5 * time.Second

// Purpose says what WhileShareGroupEmpty does with the group itself.
type Purpose uint8

// The purposes.
const (
	// KeepGroup needs an existing group, and leaves it.
	KeepGroup Purpose = iota
	// CreateGroup first creates a missing group.
	CreateGroup
	// DeleteGroup deletes the group if the change has succeeded.
	DeleteGroup
)

// WhileShareGroupEmpty runs change, which alters a share group's offsets, if the group has no members. Until change has
// called finished, no member can join and no other change begins. It works on any node. change and done must not block.
//
// done receives the error of change, one of group.Hold or shard.Proposer, or group.ErrHoldLost if the change
// took so long that a member has prevented the deletion.
func (co *Coordinator) WhileShareGroupEmpty(
	client shard.Client, id string, p Purpose, change func(finished func(error)), done func(error),
) {
	c := &shareChange{co: co, client: client, id: id, purpose: p, change: change, done: done, since: co.node.Clock.Mono()}
	c.hold()
}

// shareChange is one call of WhileShareGroupEmpty.
type shareChange struct {
	co      *Coordinator
	client  shard.Client
	id      string
	purpose Purpose
	change  func(finished func(error))
	done    func(error)
	since   time.Duration
	// token is that of the hold which the group has or may have, and 0 if there is none.
	token uint64
}

func (c *shareChange) hold() {
	node := c.co.node
	random, err := node.NewUUID()
	if err != nil {
		c.done(err)
		return
	}
	cmd := &group.Hold{Group: c.id, Token: binary.BigEndian.Uint64(random[8:]) | 1, Create: c.purpose == CreateGroup}
	c.co.groupCommand(c.client, c.id, cmd, func(_ group.Reply, err error) {
		switch {
		case errors.Is(err, group.ErrHeld) && node.Clock.Mono()-c.since < holdWait && !node.Abandoned(c.client, c.since):
			node.Clock.AfterFunc(shard.ResendDelay, c.hold)
			return
		case err == nil:
			c.token = cmd.Token
		case errors.Is(err, replica.ErrUnknown):
			c.release(cmd.Token, func() {}) // the hold may have been logged
		}
		c.run(err)
	})
}

// run makes the change unless the group has refused it.
func (c *shareChange) run(refusal error) {
	switch {
	case refusal != nil:
		c.done(refusal)
	case c.co.node.Abandoned(c.client, c.since):
		c.answer(shard.UnavailableError(false))
	default:
		c.change(c.changed)
	}
}

func (c *shareChange) changed(err error) {
	if err != nil || c.purpose != DeleteGroup {
		c.answer(err)
		return
	}
	c.co.groupCommand(c.client, c.id, &group.Release{Group: c.id, Token: c.token, Delete: true}, func(_ group.Reply, err error) {
		if err == nil {
			c.token = 0
		}
		c.answer(err)
	})
}

// answer ends the hold and calls done. After a success the caller waits for that, so that it can join at once.
func (c *shareChange) answer(err error) {
	switch {
	case c.token == 0:
		c.done(err)
	case err == nil:
		c.release(c.token, func() { c.done(nil) })
	default: // the group's shard may be the cause
		c.release(c.token, func() {})
		c.done(err)
	}
}

// release ends a hold, even if the client has gone. If that fails, the hold lapses.
func (c *shareChange) release(token uint64, done func()) {
	node, cmd := c.co.node, &group.Release{Group: c.id, Token: token}
	node.Proposer(node.Home(c.id)).ProposeOwn(shard.KindGroup, cmd.AppendTo(nil), func(any, error) { done() })
}
