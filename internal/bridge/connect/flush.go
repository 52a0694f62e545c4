package connect

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/feed"
	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
)

// A connector is flushed like any job, so the request reaches its tasks from every node, and outlasts their restarts.

// FlushSource returns once the feeds of a source have all that its database had at the call. The source compares
// the catalog only if the caller has first flushed the reader of a feed.
func (s *Service) FlushSource(ctx context.Context, tenant, connector string) error {
	c, err := s.capturer(tenant, connector)
	if err != nil {
		return err
	}
	return s.flush(ctx, c)
}

// FlushSinks returns once the sinks that read a topic have written the records that their topics had at the call. It
// leaves out the classes without Flushes, and fails if a copy of the topic is stale.
func (s *Service) FlushSinks(ctx context.Context, tenant, topic string) error {
	for _, c := range s.All() {
		if class := s.Class(c.spec.Config[className]); c.Tenant() != tenant || c.State() == rest.Deleted || class == nil || !class.Flushes {
			continue
		}
		if subscribed, _ := subscriptionOf(c.spec.Config); !subscribed.matches(topic) { // it was checked when it was stored
			continue
		}
		if err := s.flush(ctx, c); err != nil {
			return err
		}
		if err := s.checkCopy(ctx, c, topic); err != nil {
			return err
		}
	}
	return nil
}

// checkCopy fails if a sink has committed evidence that its copy of a topic is stale.
func (s *Service) checkCopy(ctx context.Context, c *Connector, topic string) error {
	p, err := s.wholeProgressOf(ctx, c)
	if err != nil {
		return fmt.Errorf("the connector %q was not flushed: %w", c.Name(), err)
	}
	check := s.Class(c.spec.Config[className]).CheckCopy
	for _, in := range s.inputsOf(p.Tenant(), p.spec) {
		if in.topic.Name != topic {
			continue
		}
		if err := check(topic, p.positionIn(in).state); err != nil {
			return fmt.Errorf("the connector %q has written all records, but %s%w", c.Name(), staleCopy, err)
		}
	}
	return nil
}

// flush fails if the connector does not run, or keeps reporting a problem. A problem alone proves nothing: it may be
// from before the request, which makes the connector try again.
func (s *Service) flush(ctx context.Context, c *Connector) error {
	outcome := make(chan error, 1)
	cancel := s.jobs.Flush(c.job.ID, func(err error) { outcome <- err })
	defer cancel()
	looks := time.NewTicker(flushInterval)
	defer looks.Stop()
	for troubled := time.Duration(0); ; {
		select {
		case err := <-outcome:
			if err != nil {
				return fmt.Errorf("the connector %q was not flushed: %w", c.Name(), err)
			}
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-looks.C:
		}
		problem := s.problemOf(ctx, c)
		troubled += flushInterval
		if problem == "" {
			troubled = 0
		} else if troubled >= flushPatience {
			return unavailableError(fmt.Sprintf("the connector %q was not flushed: %s", c.Name(), problem))
		}
	}
}

// FeedStatus returns what the source of a feed does about requests to flush.
func (s *Service) FeedStatus(ctx context.Context, tenant string, d *feed.Declaration) feed.Status {
	c, err := s.Get(tenant, d.Connector)
	if err := cmp.Or(s.CheckFeed(tenant, d), err); err != nil {
		return feed.Status{Obstacle: err.Error()}
	}
	if c.State() != rest.Running {
		return feed.Status{Obstacle: fmt.Sprintf("the connector %q has the state %s", c.Name(), c.State())}
	}
	p, err := s.progressOf(ctx, c)
	if err != nil || p.tasks[0].Err != nil { // the table's query is in the same shard, and reports that
		return feed.Status{}
	}
	status := feed.Status{Asked: p.tasks[0].FlushAsked, Flushed: p.tasks[0].Flushed}
	if p.positions[0].problem != "" {
		status.Obstacle = fmt.Sprintf("the connector %q cannot follow its database: see 'polylog connector status'", c.Name())
	}
	return status
}

// problemOf returns a problem that a task of a connector reports, or "".
func (s *Service) problemOf(ctx context.Context, c *Connector) string {
	p, err := s.progressOf(ctx, c)
	if err != nil {
		return "" // the job's flush watches the cluster
	}
	for _, at := range p.positions {
		if at.problem != "" {
			return at.problem
		}
	}
	return ""
}

// sinkFlush is the request to flush that a sink's task works on.
type sinkFlush struct {
	// number is 0 if there is none. ends are the offsets at which the inputs then ended.
	number uint64
	ends   []int64
	// confirmed is the latest request after which the sink has checked its positions.
	confirmed uint64
}

// serveFlush passes a request to flush on to the connector's goroutine, and completes that of a sink.
func (t *task) serveFlush() {
	if !t.env.FlushAsked() {
		return
	}
	t.mu.Lock()
	isNew, onFlush := t.shared.flushAsked != t.env.FlushNumber(), t.shared.onFlush
	t.shared.flushAsked = t.env.FlushNumber()
	t.mu.Unlock()
	if isNew {
		t.notify()
		if onFlush != nil {
			onFlush()
		}
	}
	for t.spec.Sink && t.env.FlushAsked() && t.hasWritten() {
		t.env.FlushedUpTo(t.flush.number)
		t.flush.number, t.flush.ends = 0, nil
	}
}

// hasWritten reports whether the sink has done t.flush, which it first sets to the latest request if it is empty. A later
// request must not move the ends, or frequent requests would keep each other waiting.
func (t *task) hasWritten() bool {
	if t.flush.number == 0 {
		t.flush.number = t.env.FlushNumber()
		for _, in := range t.inputs {
			t.flush.ends = append(t.flush.ends, int64(in.log.End()))
		}
	}
	for i, in := range t.inputs {
		if max(t.position.inputs[i].offset, int64(in.log.Start())) < t.flush.ends[i] {
			return false
		}
	}
	return t.flush.confirmed >= t.flush.number || len(t.inputs) == 0 // a task without partitions runs no sink
}

func (r *run) FlushAsked() uint64 {
	r.task.mu.Lock()
	defer r.task.mu.Unlock()
	return r.task.shared.flushAsked
}

func (r sourceRun) OnFlush(notify func()) {
	r.task.mu.Lock()
	defer r.task.mu.Unlock()
	r.task.shared.onFlush = notify
}

func (r sourceRun) Flushed(number uint64) { r.hand(change{kind: completeFlush, number: int64(number)}) }
