package connect

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/group"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// progress is a connector with what its tasks have committed.
type progress struct {
	*Connector
	tasks []job.TaskStatus
	// positions is in the order of tasks. A task whose shard has not answered has an empty position.
	positions []*position
}

// progressOf asks the shards of a connector's tasks.
func (s *Service) progressOf(ctx context.Context, c *Connector) (*progress, error) {
	status, err := broker.AwaitValueContext(ctx, func(done func(*job.Status, error)) { s.jobs.Status(c.job.ID, done) })
	if errors.Is(err, jobstate.ErrUnknown) {
		return nil, unknown(c.Name())
	} else if err != nil {
		return nil, err
	}
	sp, err := specOf(status.Job)
	p := &progress{Connector: &Connector{status.Job, sp}, tasks: status.Tasks, positions: make([]*position, len(status.Tasks))}
	for i := 0; i < len(p.tasks) && err == nil; i++ {
		p.positions[i], err = positionOf(p.tasks[i].Position, sp)
	}
	return p, err
}

// wholeProgressOf is like progressOf, and fails if a shard does not answer.
func (s *Service) wholeProgressOf(ctx context.Context, c *Connector) (*progress, error) {
	p, err := s.progressOf(ctx, c)
	for i := 0; err == nil && i < len(p.tasks); i++ {
		err = p.tasks[i].Err
	}
	return p, err
}

// offsetIn returns a sink's offset in a partition, or -1.
func (p *progress) offsetIn(partition inputPartition) int64 { return p.positionIn(partition).offset }

func (p *progress) positionIn(partition inputPartition) inputPosition {
	at := new(position)
	if task := slices.IndexFunc(p.job.Tasks, partition.isReadBy); task >= 0 {
		at = p.positions[task]
	}
	return at.find(keyOf(partition), p.spec)
}

// The members of a sink's offset in the API.
const (
	topicMember     = "kafka_topic"
	partitionMember = "kafka_partition"
	offsetMember    = "kafka_offset"
)

// Offsets returns a connector's committed offsets.
func (s *Service) Offsets(ctx context.Context, c *Connector) ([]plugin.Offset, error) {
	p, err := s.wholeProgressOf(ctx, c)
	if err != nil {
		return nil, err
	}
	if at := p.positions[0].source; len(at) > 0 {
		source, _, err := instance[plugin.Source](s, p.Connector)
		if err != nil {
			return nil, err
		}
		return source.Offsets(at)
	}
	offsets := []plugin.Offset{}
	for _, in := range s.inputsOf(p.Tenant(), p.spec) {
		if offset := p.offsetIn(in); offset >= 0 {
			offsets = append(offsets, plugin.Offset{
				Partition: map[string]any{topicMember: in.topic.Name, partitionMember: in.Number()}, Offset: map[string]any{offsetMember: offset},
			})
		}
	}
	return offsets, nil
}

// instance returns a connector's plugin if it is a T, and otherwise nil.
func instance[T any](s *Service, c *Connector) (T, redactor, error) {
	u := s.setUp(c.Tenant(), c.spec.Config)
	as, _ := u.connector.(T)
	return as, u.redactor, u.err()
}

// publishOffsets copies the offsets of a sink that no longer runs to its group. As for the copies by its
// tasks, a failure changes nothing for the connector.
func (s *Service) publishOffsets(ctx context.Context, c *Connector) {
	if !c.spec.Sink {
		return
	}
	p, err := s.wholeProgressOf(ctx, c)
	if err == nil {
		var topics []group.CommitTopic
		for _, in := range s.inputsOf(p.Tenant(), p.spec) {
			if offset := p.offsetIn(in); offset >= 0 {
				topics = addOffset(topics, keyOf(in), in.topic.Name, offset)
			}
		}
		err = broker.AwaitContext(ctx, func(done func(error)) { s.commitToGroup(p.job, topics, done) })
	}
	if err != nil {
		s.opts.Logger.Warn("the offsets of a connector were not copied to its group",
			"connector", c.Name(), "group", groupOf(c.job), "error", err)
	}
}

// SetOffsets changes some offsets of a stopped connector, or resets all if there are none. Errors:
// ErrInvalid, ErrChanged, and those of the outside system.
func (s *Service) SetOffsets(ctx context.Context, c *Connector, offsets []plugin.Offset) error {
	c, err := s.update(ctx, c, func(c *Connector, _ *jobstate.Update) error {
		if !c.spec.Stopped {
			return fmt.Errorf("%w: offsets can be changed only in the state STOPPED: stop the connector first", ErrInvalid)
		}
		if c.spec.Sink {
			return s.setSinkOffsets(ctx, c, offsets)
		}
		return s.setSourceOffsets(ctx, c, offsets)
	})
	if err != nil || !c.spec.Sink || groupOf(c.job) == "" {
		return err
	}
	// Offsets cannot be removed from a group one by one. If this fails, the group only shows older ones.
	_ = broker.AwaitContext(ctx, func(done func(error)) { s.broker.Groups.DeleteGroup(shard.ClientOf(ctx), groupOf(c.job), done) })
	s.publishOffsets(ctx, c)
	return nil
}

// forgetOffsets removes what a sink that no longer runs has left outside its job, from which a new sink with
// its name would continue.
func (s *Service) forgetOffsets(ctx context.Context, c *Connector) error {
	if c.spec.Deleted == 0 { // a sink that is kept after its deletion has no offsets outside
		if err := s.setSinkOffsets(ctx, c, nil); err != nil {
			return err
		}
	}
	if groupOf(c.job) == "" {
		return nil
	}
	err := broker.AwaitContext(ctx, func(done func(error)) { s.broker.Groups.DeleteGroup(shard.ClientOf(ctx), groupOf(c.job), done) })
	if errors.Is(err, group.ErrUnknownGroup) || errors.Is(err, group.ErrNotEmpty) { // members, such as a Connect worker's, keep their group
		return nil
	}
	return err
}

func (s *Service) setSourceOffsets(ctx context.Context, c *Connector, offsets []plugin.Offset) error {
	c.spec.Reset, c.spec.Position = c.spec.Reset+1, nil
	p, err := s.wholeProgressOf(ctx, c)
	if err != nil || len(offsets) == 0 && len(p.positions[0].source) == 0 {
		return err
	}
	source, _, err := instance[plugin.Source](s, c)
	if err != nil {
		return err
	}
	if len(offsets) == 0 {
		if resetter, keeps := source.(plugin.Resetter); keeps {
			c.spec.Position = resetter.Reset(p.positions[0].source)
		}
		return nil
	}
	if c.spec.Position, err = source.Position(p.positions[0].source, offsets); err != nil {
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	return nil
}

func (s *Service) setSinkOffsets(ctx context.Context, c *Connector, offsets []plugin.Offset) error {
	sp, inputs := c.spec, s.inputsOf(c.Tenant(), c.spec)
	var changed []plugin.Partition
	note := func(in inputPartition, offset int64) {
		p := in.describe()
		p.Offset = offset
		changed = append(changed, p)
	}
	sp.Reset++
	if len(offsets) == 0 {
		sp.Cleared, sp.Starts, sp.Recoveries = sp.Reset, nil, s.recoveries()
		for _, in := range inputs {
			note(in, -1)
		}
	}
	for _, o := range offsets {
		in, offset, err := s.parseSinkOffset(ctx, o, inputs)
		if err != nil {
			return err
		}
		note(in, offset)
		sp.setStart(keyOf(in), offset, in.Recoveries())
	}
	keeper, secrets, err := instance[plugin.OffsetKeeper](s, c)
	if err != nil || keeper == nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, validateTimeout)
	defer cancel()
	if err := keeper.SetOffsets(ctx, changed); err != nil {
		return fmt.Errorf("changing the offsets in the outside system: %s", secrets.redact(err.Error()))
	}
	return nil
}

// parseSinkOffset returns the partition and the offset that a request names. The offset is -1 for null.
func (s *Service) parseSinkOffset(
	ctx context.Context, o plugin.Offset, inputs []inputPartition,
) (in inputPartition, offset int64, err error) {
	topic, number := fmt.Sprint(o.Partition[topicMember]), fmt.Sprint(o.Partition[partitionMember])
	i := slices.IndexFunc(inputs, func(in inputPartition) bool {
		return in.topic.Name == topic && strconv.Itoa(int(in.Number())) == number
	})
	if i < 0 {
		return in, 0, fmt.Errorf("%w: %s and %s must name a partition that the connector reads, not %q and %q",
			ErrInvalid, topicMember, partitionMember, topic, number)
	}
	in = inputs[i]
	if o.Offset == nil {
		return in, -1, nil
	}
	views, err := s.broker.AwaitViews(ctx, []*shard.Partition{in.Partition}, shard.Fresh)
	if err != nil {
		return in, 0, err
	}
	offset, err = strconv.ParseInt(fmt.Sprint(o.Offset[offsetMember]), 10, 64)
	if first, end := int64(views[0].Start), int64(views[0].High); err != nil || offset < first || offset > end {
		return in, 0, fmt.Errorf("%w: %s must be a number from %d to %d for partition %s of %q",
			ErrInvalid, offsetMember, first, end, number, topic)
	}
	return in, offset, nil
}

// Topics returns the names of the topics that a sink reads or a source has written.
func (s *Service) Topics(ctx context.Context, c *Connector) ([]string, error) {
	names := []string{}
	for _, in := range s.inputsOf(c.Tenant(), c.spec) {
		names = append(names, in.topic.Name)
	}
	for _, q := range s.queuesOf(c.Tenant(), c.spec.Config) {
		names = append(names, q.Name())
	}
	if !c.spec.Sink {
		p, err := s.wholeProgressOf(ctx, c)
		if err != nil {
			return nil, err
		}
		for _, id := range p.positions[0].topics {
			if t := s.broker.Jobs.Topic(id); t != nil {
				names = append(names, t.Name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}
