package federation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/link"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
)

// This file keeps the backlog of a federated exchange when its upstream changes:
//
//	change                               the queue at the upstream
//	another address of the same cluster  stays in use
//	another server, vhost or exchange    is emptied into the local exchange, and then deleted
//	other queue arguments                stays in use until it is empty, and is then replaced (replace.go)

// succeed returns, for each exchange's link that is about to start, the running links that it replaces. It marks as
// superseded the links that are removed while their queues are still needed.
func succeed(running []*member, wanted map[key]terms) map[key][]*member {
	runs := map[key]bool{}
	for _, m := range running {
		runs[m.key] = true
	}
	successors := map[key]key{}
	for k := range wanted {
		if k.queue == nil && !runs[k] {
			for _, kin := range k.kin() {
				successors[kin] = k
			}
		}
	}
	predecessors := map[key][]*member{}
	for _, m := range running {
		t, stays := wanted[m.key]
		if m.key.queue != nil || stays && t == m.terms {
			continue
		}
		next := m.key
		if !stays {
			kin := m.key.kin()
			next = cmp.Or(successors[kin[0]], successors[kin[1]], successors[kin[2]])
			m.superseded.Store(next != key{})
		}
		predecessors[next] = append(predecessors[next], m)
	}
	return predecessors
}

// kin returns the parts of an exchange link's key by which its successor is found, best first: the same queue at the
// same address, the same upstream and remote exchange, and the same upstream.
func (k key) kin() [3]key {
	return [...]key{
		{exchange: k.exchange, remote: k.remote, place: k.place},
		{exchange: k.exchange, remote: k.remote, upstream: k.upstream},
		{exchange: k.exchange, upstream: k.upstream},
	}
}

// inherit fills m.inherited. The queues of a link that was refused, or that never cleans up, are left alone.
func (m *member) inherit() {
	for _, p := range m.predecessors {
		if p.wrong != nil {
			continue
		}
		m.inherited = append(m.inherited, p.inherited...)
		if x, ok := p.end.(*exchangeEnd); ok && p.superseded.Load() && p.up.cleanup != never {
			m.inherited = append(m.inherited, x)
		}
	}
	m.predecessors = nil
}

// takeOver empties and deletes the inherited queues, and ends the session s, which has declared the link's own queue.
// Until then its connection mirrors the bindings that are added, so the move stops if that connection fails.
func (x *exchangeEnd) takeOver(ctx context.Context, s *link.Session, queue string) error {
	own := locate(s.Source, queue)
	s.Dest.Abort()
	s.Source.Within(0)
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer s.Abort()
	watcher.Go(func() {
		var err error
		for err == nil {
			_, _, err = s.Source.Next()
		}
		stop(fmt.Errorf("mirroring the bindings: %w", err))
	})
	for len(x.inherited) > 0 {
		former := x.inherited[0]
		emptied, err := x.moveBacklog(ctx, former, own)
		if err != nil {
			return fmt.Errorf("moving the backlog of %q from the former upstream %s: %w", former.key.remote, former.uri, err)
		}
		if emptied {
			x.inherited = x.inherited[1:]
		} else if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
	return nil
}

// location identifies a queue, whichever address leads to its cluster.
type location struct{ cluster, vhost, queue string }

func locate(c link.End, queue string) location { return location{clusterOf(c), c.URI.Vhost, queue} }

// clusterOf returns the name of the server's cluster, or "" if it reports none.
func clusterOf(c link.End) string {
	v, _ := c.Server().Get("cluster_name")
	return string(v.Raw)
}

// moveBacklog moves the messages that a former link's queue holds now, or deletes that queue if it is empty. finished is
// set if there is nothing more to do for the queue.
func (x *exchangeEnd) moveBacklog(ctx context.Context, former *exchangeEnd, own location) (finished bool, _ error) {
	s, err := former.open(ctx)
	if err != nil && ctx.Err() == nil { // a server is often replaced because it is gone, so the link must go on
		x.log.Warn("cannot reach the former upstream, which keeps the link's queue and its messages", "from", former.uri, "error", err)
		x.ledger.strand(former.key)
		return true, nil
	}
	if err != nil {
		return false, err
	}
	defer s.Abort()
	if locate(s.Source, former.queue(s.Source)) != own {
		finished, err = x.retire(ctx, former, s)
		if !finished {
			return false, err
		}
	}
	x.ledger.forget(former.key)
	return true, nil
}

// retire is moveBacklog for a session with the former upstream. A spare queue that an interrupted replacement has left
// comes first.
func (x *exchangeEnd) retire(ctx context.Context, former *exchangeEnd, s *link.Session) (finished bool, _ error) {
	queue := former.queue(s.Source)
	relays := relaysOf(queue)
	spare, err := hasQueue(s.Source, spareOf(queue))
	if err != nil {
		return false, err
	} else if spare {
		queue = spareOf(queue)
	}
	left, err := inspect(s.Source, queue)
	if err == nil && left.ConsumerCount == 0 {
		for _, relay := range relays {
			if err := s.Source.Call(&wire.ExchangeDelete{Exchange: []byte(relay)}, &wire.ExchangeDeleteOk{}); err != nil {
				return false, err
			}
		}
		left, err = deleteIfUnused(s.Source, queue)
	}
	again := former.contested
	former.contested = left.ConsumerCount > 0
	switch {
	case link.NotFound(err), err == nil && isUnused(left):
		return !spare, nil
	case err != nil:
		return false, err
	case former.contested && again: // another link uses the queue
		return true, nil
	case former.contested: // the upstream may not have noticed the end of the last session yet
		return false, errors.New("its queue still has a consumer")
	}
	return false, x.move(ctx, former, s, queue, left.MessageCount)
}

// move uses up a session of the link from to move the given number of messages out of a queue.
func (x *exchangeEnd) move(ctx context.Context, from *exchangeEnd, s *link.Session, queue string, messages uint32) error {
	s.Ack, s.Limit, s.Moved, s.Blocked = link.OnConfirm, uint64(messages), &x.moved, x.ReportBlocked
	s.Publish = from.publish(s)
	if err := from.consume(s, queue); err != nil {
		return err
	}
	x.Report(link.Running, "")
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	go x.whenIdle(ctx, stop) // fewer messages arrive than were counted if some expire
	if _, _, err := s.Run(ctx); !errors.Is(err, client.ErrFinished) && ctx.Err() == nil {
		return err
	}
	return nil
}

// deleteIfUnused deletes a queue if it has neither messages nor consumers, which may hold messages. It returns what is
// left. The delete has no if-empty, which RabbitMQ's quorum queues refuse.
func deleteIfUnused(c link.End, queue string) (left wire.QueueDeclareOk, err error) {
	left, err = inspect(c, queue)
	if err != nil || !isUnused(left) {
		return left, err
	}
	return left, c.Call(&wire.QueueDelete{Queue: []byte(queue)}, &wire.QueueDeleteOk{})
}

func inspect(c link.End, queue string) (counts wire.QueueDeclareOk, err error) {
	err = c.Call(&wire.QueueDeclare{Queue: []byte(queue), Passive: true}, &counts)
	return counts, err
}

func isUnused(counts wire.QueueDeclareOk) bool {
	return counts.MessageCount == 0 && counts.ConsumerCount == 0
}

// reportOutdated sets the link's warning. A link with an outdated queue restarts when it is idle, to replace the queue.
func (x *exchangeEnd) reportOutdated(ctx context.Context, queue string, outdated bool) {
	if !outdated {
		x.Warn("")
		return
	}
	until := "you delete it"
	if x.up.cleanup != never {
		until = "it is empty and the link is idle"
		go x.whenIdle(ctx, x.Restart)
	}
	x.Warn(fmt.Sprintf("the upstream's queue %q keeps its former expires, message-ttl and queue-type until %s", queue, until))
}

// whenIdle calls fn once the link has moved no message for its reconnect delay, unless ctx ends first.
func (m *member) whenIdle(ctx context.Context, fn func()) {
	tick := time.NewTicker(m.up.delay)
	defer tick.Stop()
	for before := m.moved.Load(); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		now := m.moved.Load()
		if now == before {
			fn()
			return
		}
		before = now
	}
}
