package httpsink

import (
	"context"
	"net/http"
	"slices"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/lib/clock"
)

// group is a sync.WaitGroup for the tasks of a scheduler. Only one goroutine may use it.
type group struct {
	scheduler clock.Scheduler
	running   atomic.Int64
	// idle is signalled when running has reached 0.
	idle chan struct{}
}

func newGroup(scheduler clock.Scheduler) *group {
	return &group{scheduler: scheduler, idle: make(chan struct{}, 1)}
}

func (g *group) start(task func()) {
	g.running.Add(1)
	g.scheduler.Go(func() {
		task()
		if g.running.Add(-1) == 0 {
			select {
			case g.idle <- struct{}{}:
			default:
			}
		}
	})
}

func (g *group) wait() {
	for g.running.Load() > 0 {
		g.scheduler.Wait(context.Background(), g.idle)
	}
}

// sequence holds records that are sent in order. During its turn it belongs to the goroutine that sends.
type sequence struct {
	from    origin
	records []*plugin.SinkRecord
	// After a turn, the first sent records are delivered. Unless last says delivered too, it is the
	// answer for the next unsent records.
	sent, unsent int
	last         answer
	// results has the answer for each delivered record, if the connector reports them.
	results []answer
}

// turn sends a sequence's records until one is not delivered, or for about turnTime.
func (c *connector) turn(ctx context.Context, client *client, s *sequence) {
	s.sent, s.unsent, s.last, s.results = 0, 0, answer{}, nil
	size := c.batchSize
	for end := c.scheduler.Now().Add(turnTime); s.sent < len(s.records) && (s.sent == 0 || c.scheduler.Now().Before(end)); {
		next := s.records[s.sent:]
		if c.confluent.skips(next[0]) {
			s.sent, s.results = s.sent+1, append(s.results, answer{})
			continue
		}
		p, err := c.payloadOf(s.from, next[:min(size, len(next))])
		if err != nil {
			s.unsent, s.last = 1, answer{outcome: refused, cause: err}
			return
		}
		a := client.do(ctx, c.timeout, func(ctx context.Context) *http.Request { return c.request(ctx, &p, s.from, next[0]) })
		a.outcome = client.unanswered.judge(requestKey{s.from, next[0].Raw.Offset}, a, c.scheduler.Now())
		switch {
		case a.outcome == delivered:
			s.sent += p.records
			if client.keepsBodies {
				s.results = append(s.results, slices.Repeat([]answer{a}, p.records)...)
			}
		case a.outcome == refused && p.records > 1:
			size = p.records / 2
		default:
			s.unsent, s.last = p.records, a
			return
		}
	}
}
