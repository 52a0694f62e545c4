package httpsink

import (
	"context"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
)

// queueRun is one run of a task that consumes a queue. Each sequence has a goroutine during its turn,
// so a slow request holds up only the messages that have the same key.
type queueRun struct {
	*connector
	client *client
	task   plugin.QueueTask
	from   origin
	// backoff pauses the whole queue, in an outage and when one failure follows another. delivering
	// means that the last turn did not fail.
	backoff
	delivering bool
	// waiting has an entry for each key whose sequence has its turn, with the messages that came since.
	waiting map[string][]*plugin.SinkRecord
	turns   *group
	// ended receives the sequences whose turn is over. It has room for all of them.
	ended chan *sequence
}

// RunQueue implements plugin.QueueSink.
func (c *connector) RunQueue(ctx context.Context, task plugin.QueueTask) error {
	client, err := c.start(ctx, task)
	limit := min(c.connections*c.batchSize, maxUnsettled)
	r := &queueRun{
		connector: c, client: client, task: task,
		waiting: map[string][]*plugin.SinkRecord{}, turns: newGroup(c.scheduler), ended: make(chan *sequence, limit),
	}
	r.from.tenant = task.ID().Tenant
	r.from.name, r.from.id = task.Queue()
	defer r.turns.wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for err == nil {
		err = r.step(ctx, limit)
	}
	return err
}

func (r *queueRun) step(ctx context.Context, limit int) error {
	for len(r.ended) > 0 {
		if err := r.settle(ctx, <-r.ended); err != nil {
			return err
		}
	}
	if left := r.until - r.task.Mono(); left > 0 {
		return r.task.Sleep(ctx, left)
	}
	messages, err := r.task.Receive(ctx, limit, pollWait)
	if err != nil {
		return err
	}
	var keys []string
	var keyless []*plugin.SinkRecord
	for _, m := range messages {
		if len(m.Raw.Key) == 0 {
			keyless = append(keyless, m)
			continue
		}
		key := string(m.Raw.Key)
		if _, busy := r.waiting[key]; !busy {
			keys = append(keys, key)
		}
		r.waiting[key] = append(r.waiting[key], m)
	}
	for batch := range slices.Chunk(keyless, r.batchSize) {
		r.send(ctx, batch)
	}
	for _, key := range keys {
		r.send(ctx, r.waiting[key])
		r.waiting[key] = nil
	}
	return nil
}

func (r *queueRun) send(ctx context.Context, messages []*plugin.SinkRecord) {
	r.turns.start(func() {
		s := &sequence{from: r.from, records: messages}
		r.turn(ctx, r.client, s)
		r.ended <- s
		r.task.Wake()
	})
}

// settle ends the deliveries that a turn has decided, and goes on with the sequence's other messages.
func (r *queueRun) settle(ctx context.Context, s *sequence) error {
	if s.last.outcome == forbidden {
		return s.last.cause
	}
	key := string(s.records[0].Raw.Key)
	unsent, rest := s.records[s.sent:][:s.unsent], slices.Concat(s.records[s.sent+s.unsent:], r.waiting[key])
	delete(r.waiting, key)
	r.settleAll(s.records[:s.sent], plugin.Ack, nil)
	r.settleAll(unsent, map[outcome]plugin.Outcome{
		failed:  plugin.Retry,
		outage:  plugin.Release,
		refused: plugin.DeadLetter,
	}[s.last.outcome], s.last.cause)
	now := r.task.Mono()
	switch s.last.outcome {
	case failed, outage:
		// The later messages of the key must not overtake those that come again.
		r.settleAll(rest, plugin.Release, nil)
		rest = nil
		if s.last.outcome == failed && r.delivering {
			// The fault may be one message's, which the queue's own backoff is for.
			r.until, r.cause = max(r.until, now+s.last.after), s.last.cause
		} else if now >= r.until { // requests that fail together count once
			r.fail(s.last, now)
		}
		r.delivering = false
	default:
		r.pause, r.cause, r.delivering = 0, nil, true
	}
	r.task.Report(r.cause)
	if len(rest) > 0 {
		if key != "" {
			r.waiting[key] = nil
		}
		r.send(ctx, rest)
	}
	return nil
}

func (r *queueRun) settleAll(messages []*plugin.SinkRecord, outcome plugin.Outcome, cause error) {
	for _, m := range messages {
		r.task.Settle(m, outcome, cause)
	}
}
