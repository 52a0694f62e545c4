package mirror

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// controller is a mirror's task 0; see the package comment.
type controller struct {
	*task
	selection selection
	report    *report
	// committed is the report as it was last passed to the runtime.
	committed []byte
	// beforeCommit has the functions that wait for the next commit, and inCommit those that wait for the one in flight.
	beforeCommit, inCommit []func()
	progress               map[record.TopicID]*progress

	// inRound is set during a round. The last one has ended at roundEnd.
	inRound  bool
	roundEnd time.Duration
	// hurry asks for an early round.
	hurry bool

	// The local ends are compared at checkAt, if checkDelay is not 0. inCheck is set meanwhile.
	inCheck             bool
	checkAt, checkDelay time.Duration

	positions
	otherStreams
	verification
	// The copies of settings, ACLs and schemas.
	settings, acls, schemas refresh
	cancelSchemas           context.CancelFunc
}

// round is what one round has read from the source.
type round struct {
	started time.Duration
	// groups and state are the positions. They are valid if hasPositions is set.
	groups       []source.Group
	state        source.State
	hasPositions bool
	// items is nil if they were not read.
	items  source.Items
	listed []source.Topic
	// ends has the topics of this cluster for which the source has named all ends.
	ends map[record.TopicID]*ends
	// verified is set if the source has answered the checks of verify.go after all of the above was read.
	verified bool
	// gone has the topics that were marked as gone before the round.
	gone []Topic
	// at is the wall time before the positions were read, in ms.
	at int64
}

// ends are the ends of one topic at the source.
type ends struct {
	start, high []record.Offset
	// records counts the offsets between the log starts and the ends.
	records int64
	// parted is set if the topic is known not to continue its copy.
	parted bool
	// inTransaction is set if a partition has an open transaction.
	inTransaction bool
	// They were read between the monotonic times asked and answered.
	asked, answered time.Duration
}

func newController(t *task) (job.Task, error) {
	c := &controller{task: t, report: decodeReport(t.env.Position()), committed: t.env.Position(), progress: map[record.TopicID]*progress{}}
	c.roundEnd, c.copied = t.env.Mono()-t.spec.Interval(), map[string]copiedGroup{}
	c.report.Finished = c.report.Finished && t.spec.Switch != NoSwitch
	clear(c.report.Problems)
	var err error
	c.selection, err = t.spec.selection()
	return c, err
}

// Step implements job.Task.
func (c *controller) Step(time.Time, job.Budget) (more bool, err error) {
	if c.begin() {
		c.followTopics()
	}
	c.runPosted()
	pause := c.spec.Interval()
	if c.hurry {
		pause = min(pause, hurriedInterval)
	}
	if !c.inRound && c.due(c.roundEnd+pause) {
		if err := c.startRound(); err != nil {
			return false, err
		}
	}
	if !c.inCheck && c.checkDelay != 0 && c.due(c.checkAt) {
		c.check()
	}
	return false, nil
}

// followTopics forgets the deleted topics, and hurries if one needs a round.
func (c *controller) followTopics() {
	exists := map[record.TopicID]bool{}
	for _, t := range c.topics {
		exists[t.ID] = true
		if !t.copying() {
			delete(c.progress, t.ID)
		}
		if t.Note.TruncatedAt != 0 {
			c.noteRollback(truncation(t, t.Note.TruncatedAt))
		}
		started := t.copying() && c.progress[t.ID] == nil
		c.hurry = c.hurry || started || c.promoting(t) || t.gone() && !c.wentBack()
		c.counted = c.counted && !started
	}
	maps.DeleteFunc(c.progress, func(id record.TopicID, _ *progress) bool { return !exists[id] })
	maps.DeleteFunc(c.report.Topics, func(id record.TopicID, _ *topicReport) bool { return !exists[id] })
}

// discovers reports whether new topics and definitions are still copied.
func (c *controller) discovers() bool { return c.spec.Switch != Failover && !c.report.Finished }

// follows reports whether definitions are copied now.
func (c *controller) follows() bool { return c.discovers() && !c.wentBack() }

// needsSource reports whether it is an error that the source does not answer. After a switch it may be gone.
func (c *controller) needsSource() bool {
	return c.discovers() || slices.ContainsFunc(c.topics, Topic.copying)
}

// startRound continues the switches, and then reads the source.
func (c *controller) startRound() error {
	if !c.needsSource() {
		clear(c.report.Problems)
	}
	if err := c.connect(); err != nil {
		return err
	}
	c.inRound, c.hurry = true, false
	c.continueSwitches(func() {
		r := &round{started: c.env.Mono(), at: c.kind.Clock.Now().UnixMilli(), ends: map[record.TopicID]*ends{}}
		r.gone = slices.DeleteFunc(slices.Clone(c.topics), func(t Topic) bool { return !t.gone() })
		c.readPositions(r)
	})
	return nil
}

func (c *controller) endRound() {
	c.inRound, c.roundEnd = false, c.env.Mono()
	c.hurry = c.hurry || slices.ContainsFunc(c.topics, c.promoting)
	if !c.inCheck && c.checkDelay == 0 || len(c.report.Problems) > 0 {
		c.commit()
	}
}

// readPositions reads the state of the source's consumers. If that fails, the round goes on without.
func (c *controller) readPositions(r *round) {
	var copying []*shard.Topic
	for _, t := range c.topics {
		if t.copying() && t.Note.DivergedFrom == "" {
			copying = append(copying, t.Topic)
		}
	}
	read := func(state source.State, err error) {
		r.state, r.hasPositions = state, err == nil
		c.report.outcome(reading, err)
		c.readItems(r)
	}
	readState := func(groups []source.Group, err error) {
		r.groups = groups
		if reader, ok := c.source.(source.StateReader); ok && err == nil && len(copying) > 0 {
			reader.ReadState(copying, then(c.task, read))
		} else {
			read(nil, err)
		}
	}
	if c.spec.Groups == "" || len(copying) == 0 {
		readState(nil, nil)
	} else {
		c.source.Offsets(c.selection.groups.MatchString, then(c.task, readState))
	}
}

// list reads the source's topics. Each round does so, since a new partition may hold output.
func (c *controller) list(r *round) {
	c.source.Topics(nil, then(c.task, func(listed []source.Topic, err error) {
		r.listed = listed
		if err == nil {
			c.report.outcome(listing, nil)
			c.measure(r)
			return
		}
		if c.needsSource() {
			c.report.outcome(listing, err)
			c.report.outcome(reading, nil)
			c.report.outcome(readingItems, nil)
			c.report.outcome(verifying, nil)
		}
		c.measured(r)
		c.endRound()
	}))
}

// measure reads the ends of the watched topics, and of the streams that the items wait for.
func (c *controller) measure(r *round) {
	var topics []Topic
	var partitions []source.Partition
	// first has the index of each topic's first partition. NAME and NAME.diverged have the same
	// source, and Kafka refuses a request that names a partition twice.
	listed, first := byName(r.listed), map[source.Name]int{}
	streams, _ := c.streamsOfOthers(nil)
	for _, t := range slices.Concat(c.topics, followingOnly(streams)) {
		if at := listed[t.SourceName()]; at != nil && at.Err == nil && t.watched() && (!t.copying() || !t.recreated(at)) {
			if _, named := first[at.Name]; !named {
				first[at.Name], partitions = len(partitions), append(partitions, at.Partitions...)
			}
			topics = append(topics, t)
		}
	}
	asked := c.env.Mono()
	c.source.Ends(partitions, then(c.task, func(all []source.Ends, err error) {
		if err != nil {
			topics = nil
		}
		for _, t := range topics {
			at := listed[t.SourceName()]
			if e, failure := endsOf(all[first[at.Name]:][:len(at.Partitions)]); failure == nil {
				e.asked, e.answered, e.parted, r.ends[t.ID] = asked, c.env.Mono(), t.parted(at), e
			} else if t.copying() {
				err = cmp.Or(err, fmt.Errorf("reading the end of %q at the source: %w", t.Name, failure))
			}
		}
		c.report.outcome(measuring, err)
		c.verify(r, func() {
			c.measured(r)
			c.deleteGone(r, func() { c.define(r) })
		})
	}))
}

func endsOf(partitions []source.Ends) (*ends, error) {
	e := new(ends)
	for _, p := range partitions {
		if p.Err != nil {
			return nil, p.Err
		}
		e.high, e.inTransaction = append(e.high, p.High), e.inTransaction || p.Stable < p.High
		e.start = append(e.start, p.Start)
		e.records += int64(p.High - p.Start)
	}
	return e, nil
}

// promoting reports whether a topic opens as soon as it is drained.
func (c *controller) promoting(t Topic) bool {
	return t.copying() && (t.Mirror.Phase == topic.Promoting || t.Note.DivergedFrom != "")
}

// each runs an operation for some elements, changesAtOnce at a time, and passes done the first error.
// start and done run in steps.
func each[T any](t *task, all []T, start func(T, func(error)), done func(error)) {
	if len(all) == 0 {
		done(nil)
		return
	}
	n := min(len(all), changesAtOnce)
	ended := shard.Gather(n, t.after(func(err error) {
		each(t, all[n:], start, func(later error) { done(cmp.Or(err, later)) })
	}))
	for _, element := range all[:n] {
		start(element, ended)
	}
}

// commit has the report committed if it has changed.
func (c *controller) commit() {
	encoded, _ := json.Marshal(c.report) // it has only text and numbers
	if !bytes.Equal(encoded, c.committed) {
		c.committed = encoded
		c.env.Hold(0)
	}
}

// commitThen is commit, and runs f once the report is durable.
func (c *controller) commitThen(f func()) {
	c.commit()
	if c.env.Settled() {
		f()
		return
	}
	c.beforeCommit = append(c.beforeCommit, f)
	c.env.Hold(0)
}

// Checkpoint implements job.Task.
func (c *controller) Checkpoint(dst []byte) ([]byte, error) {
	c.inCommit, c.beforeCommit = append(c.inCommit, c.beforeCommit...), nil
	return append(dst, c.committed...), nil
}

// Committed implements job.Task.
func (c *controller) Committed() {
	for _, f := range c.inCommit {
		c.post(f)
	}
	c.inCommit = nil
}

// Close implements job.Task.
func (c *controller) Close(bool) {
	c.disconnect()
	if c.cancelSchemas != nil {
		c.cancelSchemas()
	}
}

// Memory implements job.Task.
func (*controller) Memory(bool) job.TaskMemory { return job.TaskMemory{Urgency: job.Urgent} }
