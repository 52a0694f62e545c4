package mirror

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/broker/mirrors"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/record"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// copier copies the partitions of one shard.
type copier struct {
	*task
	// partitions lists those that are being copied, in the order of their topics.
	partitions []*partition
	leaders    []*leader
	// memory is nil before the first fetch, and without a budget.
	memory *budget.Client
	// fetchedBytes is the reserved memory of the responses that are being appended.
	fetchedBytes int
	// loading and describing are set while Positions and Topics are under way, and awaitsRoom until
	// the broker accepts writes again.
	loading, describing, awaitsRoom bool
	// fenced is set when the shard has refused this task's epoch.
	fenced bool
}

// partition is the state of one partition's copy. It is fetched when it is loaded and described.
type partition struct {
	*shard.Partition
	topic Topic
	retry

	// loaded means that the next five fields are valid. They include the appends in flight.
	loaded        bool
	logStart, end record.Offset
	// from is the offset to fetch. It exceeds end while the copy skips offsets.
	from      record.Offset
	lastEpoch record.Epoch
	// lastTimestamp is as in topic.Copied.
	lastTimestamp int64

	// described means that at is current.
	described bool
	at        source.Partition
	// compared means that the last record has been compared with the source's since then.
	compared bool
	// seenAt is when a fetch last found the partition, or 0 if the source has failed to answer since.
	seenAt time.Duration
	// missingSince is when the source first denied that the topic exists, or 0.
	missingSince time.Duration

	// busy is set during a fetch, and while the topic is being stopped.
	busy    bool
	appends int
	// dropped is set once the partition is no longer copied.
	dropped bool
}

func newCopier(t *task) *copier { return &copier{task: t} }

// Step implements job.Task.
func (c *copier) Step(time.Time, job.Budget) (more bool, err error) {
	if c.begin() {
		c.selectPartitions()
	}
	c.runPosted()
	if c.fenced {
		return false, job.ErrReopen
	}
	if len(c.partitions) == 0 {
		c.disconnect()
		c.env.Report("")
		return false, nil
	}
	if err := c.connect(); err != nil {
		return false, err
	}
	c.load()
	c.describe()
	c.fetch()
	c.env.Report(c.problem())
	return false, nil
}

// selectPartitions makes c.partitions agree with c.topics. A failover restarts the copiers before it opens
// the topics. Those are left out, or the restart could mark them as unverified.
func (c *copier) selectPartitions() {
	home, old := c.env.Job.Tasks[c.env.Task].Home, map[record.PartitionID]*partition{}
	for _, p := range c.partitions {
		old[p.ID()], p.dropped = p, true
	}
	c.partitions = nil
	for _, t := range c.topics {
		for _, handle := range t.Partitions {
			if handle.Shard() == home && t.copying() && !c.spec.failsOver(t) {
				p := cmp.Or(old[handle.ID()], &partition{Partition: handle})
				p.topic, p.dropped, c.partitions = t, false, append(c.partitions, p)
			}
		}
	}
}

// problem returns the first error that has lasted, or "".
func (c *copier) problem() string {
	for _, p := range c.partitions {
		if err := p.shown(); err != nil {
			return fmt.Sprintf("partition %d of %q: %v", p.Number(), p.topic.Name, err)
		}
	}
	return ""
}

// idle returns the partitions that meet a condition, and wait neither for an answer nor for a retry.
func (c *copier) idle(condition func(*partition) bool) (found []*partition) {
	for _, p := range c.partitions {
		if !p.busy && condition(p) && c.due(p.notBefore) {
			found = append(found, p)
		}
	}
	return found
}

// load reads the ends of the partitions that are new, or whose append has failed.
func (c *copier) load() {
	parts := c.idle(func(p *partition) bool { return !c.loading && !p.loaded && p.appends == 0 })
	if len(parts) == 0 {
		return
	}
	var handles []*shard.Partition
	for _, p := range parts {
		handles = append(handles, p.Partition, c.predecessor(p))
	}
	c.loading = true
	c.broker.Mirrors.Positions(handles, then(c.task, func(positions []mirrors.Position, err error) {
		c.loading = false
		for i, p := range parts {
			if err != nil {
				p.failed(c.env.Mono(), err)
				continue
			}
			own := &positions[2*i]
			p.loaded, p.logStart, p.end, p.from, p.lastEpoch = true, own.LogStart, own.End, own.End, own.SourceEpoch
			p.lastTimestamp = own.LastTimestamp
			if p.end == 0 {
				p.from, p.lastEpoch = positions[2*i+1].Stable, source.NoEpoch
			}
		}
	}))
}

// predecessor returns the partition after whose last stable offset a copy starts. For
// NAME.diverged that is the partition of NAME or of the previous save, unless all is copied, and otherwise the partition itself.
func (c *copier) predecessor(p *partition) *shard.Partition {
	if name := p.topic.Note.DivergedFrom; name != "" && !p.topic.Note.Whole {
		if n := p.topic.Note.Save; n > 1 {
			name = divergedName(name, n-1)
		}
		t := c.broker.Metadata.TopicOf(p.topic.Tenant, name)
		if t != nil && t.Mirror.Job == p.topic.Mirror.Job && int(p.Number()) < len(t.Partitions) {
			return t.Partitions[p.Number()]
		}
	}
	return p.Partition
}

// describe asks the source for the leaders of the partitions that are new, or whose fetch has failed.
func (c *copier) describe() {
	parts := c.idle(func(p *partition) bool { return !c.describing && !p.described })
	if len(parts) == 0 {
		return
	}
	var names []source.Name
	for _, p := range parts {
		names = append(names, p.topic.SourceName())
	}
	c.describing = true
	c.source.Topics(slices.Compact(names), then(c.task, func(topics []source.Topic, err error) {
		c.describing = false
		listed := byName(topics)
		for _, p := range parts {
			if err != nil {
				p.missingSince, p.seenAt = 0, 0
				p.failed(c.env.Mono(), err)
			} else if !p.dropped {
				c.place(p, listed[p.topic.SourceName()])
			}
		}
	}))
}

func byName(topics []source.Topic) map[source.Name]*source.Topic {
	listed := make(map[source.Name]*source.Topic, len(topics))
	for i := range topics {
		listed[topics[i].Name] = &topics[i]
	}
	return listed
}

var (
	errDeleted   = errors.New("the source no longer has the topic")
	errRecreated = errors.New("the source's topic was deleted and created again; to copy the new one, delete the topic here")
	errNoLeader  = errors.New("the partition has no leader at the source")
)

// place takes a partition's leader from the source's topic, which is nil if it does not exist.
func (c *copier) place(p *partition, t *source.Topic) {
	now := c.env.Mono()
	if t == nil {
		p.missingSince = cmp.Or(p.missingSince, now)
		if now-p.missingSince >= missingTime {
			c.lose(p, errDeleted)
		} else {
			p.failed(now, errDeleted)
		}
		return
	}
	p.missingSince = 0
	switch {
	case t.Err != nil:
		p.failed(now, t.Err)
	case p.topic.recreated(t):
		c.lose(p, errRecreated)
	case int(p.Number()) >= len(t.Partitions) || t.Partitions[p.Number()].Leader == source.NoLeader:
		p.failed(now, errNoLeader)
	default:
		p.at, p.described, p.compared = t.Partitions[p.Number()], true, false
	}
}

// stopAtGap is stop for records that the source has removed, unless the copy has them by now. That
// happens to a deposed task, which learns of its successor only when it writes.
func (c *copier) stopAtGap(p *partition, reason error) {
	p.busy = true
	c.broker.Mirrors.Positions([]*shard.Partition{p.Partition}, then(c.task, func(here []mirrors.Position, err error) {
		p.busy = false
		switch {
		case err != nil:
			p.failed(c.env.Mono(), err)
		case here[0].End > p.end:
			p.loaded = false
		case !p.dropped:
			c.stop(p, reason)
		}
	}))
}

// stop logs that a partition's topic is no longer copied. If that fails, the reason is found again.
func (c *copier) stop(p *partition, reason error) {
	note := p.topic.Note
	note.Stopped, p.busy = jobstate.ShortError(reason.Error()), true
	if errors.Is(reason, source.ErrTruncated) {
		note.TruncatedAt = c.rollbackTime()
	}
	p.topic.SetNote(c.broker, note, c.after(func(err error) {
		if err == nil {
			c.log().Warn("a mirror has stopped copying a topic", "topic", p.topic.Name, "reason", reason)
		}
		p.busy, p.described = false, false
		p.failed(c.env.Mono(), reason)
	}))
}

// Checkpoint implements job.Task. A copier's position is the ends of its partitions.
func (*copier) Checkpoint(dst []byte) ([]byte, error) { return dst, nil }

// Committed implements job.Task.
func (*copier) Committed() {}

// Close implements job.Task.
func (c *copier) Close(deleted bool) {
	c.disconnect()
	if c.memory != nil {
		c.memory.Close()
	}
	if deleted {
		c.kind.mu.Lock()
		defer c.kind.mu.Unlock()
		delete(c.kind.paces, c.env.Job.ID)
	}
}

// Memory implements job.Task.
func (c *copier) Memory(bool) job.TaskMemory {
	return job.TaskMemory{Reserved: c.fetchedBytes, Urgency: job.Urgent}
}
