package items

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// This file keeps a stream and a value from being created under one Redis key at the same time (ADR 29).

// WithClaim runs create, which creates the topic named as the key, while no item can get that key. Both functions
// run on any goroutine, and must not block. Errors: those of create and shard.Proposer, and
// item.ErrWrongType if the key has an item.
func (x *Items) WithClaim(client shard.Client, k item.Key, create func(done func(error)), done func(error)) {
	home, began := x.home(k, true), x.node.Clock.Mono()
	if home == record.MetadataShard || len(k.Name) > item.MaxNameLen {
		create(done)
		return
	}
	release := func(err error) {
		if !errors.Is(err, replica.ErrUnknown) { // the topic might still appear, so the claim is left to expire
			x.node.Proposer(home).Propose(shard.NoClient, shard.KindItem, (&item.Claim{Key: k, Release: true}).AppendTo(nil), func(any, error) {})
		}
		done(err)
	}
	x.node.Proposer(home).Propose(client, shard.KindItem, (&item.Claim{Key: k}).AppendTo(nil), func(_ any, err error) {
		switch {
		case errors.Is(err, item.ErrTooMany): // the shard refuses new values too
			create(done)
		case err != nil:
			done(err)
		case x.node.Abandoned(client, began):
			release(shard.UnavailableError(false))
		default:
			create(release)
		}
	})
}

// proposal is an encoded command that may create an item.
type proposal struct {
	client  shard.Client
	home    record.ShardID
	key     item.Key
	command []byte
	began   time.Duration
	done    func(result any, err error)
}

// submit proposes a command, and again while a claim refuses it. Errors: those of the command, item.ErrWrongType if
// the claim's holder has created its topic, and item.ErrClaimed after claimTimeout.
func (x *Items) submit(p *proposal) {
	x.node.Proposer(p.home).Propose(p.client, shard.KindItem, p.command, func(result any, err error) {
		if errors.Is(err, item.ErrClaimed) {
			x.awaitClaim(p)
			return
		}
		p.done(result, err)
	})
}

// awaitClaim submits a proposal again once its key has neither a held claim nor a topic.
func (x *Items) awaitClaim(p *proposal) {
	x.readClaim(p, func(claim *item.Item, err error) {
		switch {
		case err != nil:
			p.done(nil, err)
		case x.node.Topics.ByName(p.key.Tenant, p.key.Name) != nil:
			p.done(nil, item.ErrWrongType)
		case x.node.Abandoned(p.client, p.began):
			p.done(nil, shard.UnavailableError(false))
		case x.node.Clock.Mono()-p.began >= claimTimeout:
			p.done(nil, item.ErrClaimed)
		case claim == nil:
			x.submit(p)
		case claim.Holders() > 0:
			x.node.Clock.AfterFunc(claimRetry, func() { x.awaitClaim(p) })
		default: // if the deletion fails, the claim refuses the command again
			deletion := &item.Put{Key: p.key.ClaimKey(), Was: claim.Version, Delete: true}
			x.node.Proposer(p.home).ProposeOwn(shard.KindItem, deletion.AppendTo(nil), func(any, error) {})
			x.submit(p)
		}
	})
}

// readClaim passes done the claim on a proposal's key, or nil. By then this node knows every topic that the claim's
// former holders have created.
func (x *Items) readClaim(p *proposal, done func(*item.Item, error)) {
	q := &itemQuery{items: x, key: p.key.ClaimKey()}
	x.node.Query(p.home, q, shard.Fresh, func(failure error) {
		x.node.ReadBarrier(record.MetadataShard, func(err error) { done(q.found, cmp.Or(failure, err)) })
	})
}

// applyClaim is Apply for an item.Claim.
func (c *component) applyClaim(now record.LogTime, payload []byte, local *shard.Command) error {
	cmd, err := item.DecodeClaim(payload)
	if err != nil {
		return fmt.Errorf("%w: %w", shard.ErrBody, err)
	}
	c.mu.Lock()
	err = c.state.ApplyClaim(now, cmd)
	c.mu.Unlock()
	if local != nil {
		local.Err = err
	}
	return nil
}
