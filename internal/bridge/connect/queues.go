package connect

import (
	"context"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// This file finds the queues of a plugin.QueueSink. Each name in the setting queues has a task, whose
// spec is that name. The task is idle while there is no such queue, and once the name is not listed.

// queueNames returns the names of the queues that a configuration consumes.
func (s *Service) queueNames(config rest.Config) []string {
	if class := s.Class(config[className]); class == nil || plugin.Find(class.Settings, queuesName) == nil {
		return nil
	}
	return namesIn(config[queuesName])
}

// queue returns a declared queue, or nil. Consuming a topic as a queue would change the topic.
func (s *Service) queue(tenant, name string) *queues.Queue {
	if t := s.broker.Metadata.TopicOf(tenant, name); t != nil && !t.IsLog() {
		return s.broker.QueueOf(t.Partitions[0])
	}
	return nil
}

// queuesOf returns the queues that a connector consumes now.
func (s *Service) queuesOf(tenant string, config rest.Config) (all []*queues.Queue) {
	for _, name := range s.queueNames(config) {
		if q := s.queue(tenant, name); q != nil {
			all = append(all, q)
		}
	}
	return all
}

// queueOfTask returns the queue that a task consumes now, or nil.
func (s *Service) queueOfTask(j *job.Job, sp *spec, task int) *queues.Queue {
	if name := string(j.Tasks[task].Spec); name != "" && slices.Contains(s.queueNames(sp.Config), name) {
		return s.queue(j.Tenant, name)
	}
	return nil
}

// missingQueueTasks returns a task for each queue that has none, in the queue's shard. If the queue is later
// created again in another shard, the task consumes it from there as any client does.
func (s *Service) missingQueueTasks(j *job.Job, sp *spec) (missing []job.TaskDefinition) {
	for _, q := range s.queuesOf(j.Tenant, sp.Config) {
		if !slices.ContainsFunc(j.Tasks, func(t job.TaskDefinition) bool { return string(t.Spec) == q.Name() }) {
			missing = append(missing, job.TaskDefinition{Home: q.Partition().Shard(), Spec: []byte(q.Name())})
		}
	}
	return missing
}

// missingQueues describes the queues that a sink waits for.
func (s *Service) missingQueues(tenant string, config rest.Config) (problems []string) {
	for _, name := range s.queueNames(config) {
		if s.queue(tenant, name) == nil {
			problems = append(problems, fmt.Sprintf("the queue %q does not exist", name))
		}
	}
	return problems
}

// checkQueues validates the setting queues.
func (s *Service) checkQueues(u *setup, owner access.Principal, tenant string, config rest.Config) {
	for _, name := range s.queueNames(config) {
		if t := s.broker.Metadata.TopicOf(tenant, name); t != nil && t.IsLog() {
			u.refuse(queuesName, "names %q, which is a topic or stream: list it in %s", name, topicsName)
		}
	}
	for _, q := range s.queuesOf(tenant, config) {
		u.refuseIf(queuesName, s.authorize(owner, tenant, access.Consume, q.Name()))
		u.refuseIf(queuesName, q.CheckLock(nil))
		if own := q.Settings(); own.DeliveryLimit >= 0 && own.DeliveryLimit != lease.CountOnly && !own.DeadLetter {
			u.warn(queuesName, "the queue %q drops a message that reaches its delivery limit: give it a dead-letter target", q.Name())
		}
	}
	for _, problem := range s.missingQueues(tenant, config) {
		u.warn(queuesName, "%s", problem)
	}
}

// queuedMessages counts the messages of a connector's queues that are ready, in flight or delayed.
func (s *Service) queuedMessages(ctx context.Context, c *Connector) (n int64, _ error) {
	for _, q := range s.queuesOf(c.Tenant(), c.spec.Config) {
		if err := broker.AwaitContext(ctx, q.Recount); err != nil {
			return 0, err
		}
		counts := q.Stats()
		n += counts.Ready + counts.Unacked + counts.Scheduled
	}
	return n, nil
}
