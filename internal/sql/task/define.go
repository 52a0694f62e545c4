package task

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// Define passes done the command that creates the job of a query, in which the caller sets Name and
// Owner. The query's topics must exist. The job starts at offsets that the sources had during the
// call, which are asked for through asker, usually the job runtime. done is called as by Asker.Ask.
//
// Errors: broker.ErrUnknownTopic, ErrInvalid of package state/job, and those of asker, after which
// the call may be repeated. They include job.ErrNotYet for a topic that is only just being created.
func Define(b *broker.Broker, asker job.Asker, tenant string, q Query, done func(*jobstate.Create, error)) {
	s := &Spec{Query: q}
	c := &jobstate.Create{Job: job.Job{Tenant: shard.TenantKey(tenant), Kind: KindName}}
	topics, err := s.resolve(b, c.Tenant)
	if err == nil {
		c.Tasks, err = s.firstTasks(topics)
	}
	if err == nil {
		s.Recoveries = s.recoveries(b, maps.Values(topics))
		c.Spec, err = json.Marshal(s)
	}
	if err != nil {
		done(nil, err)
		return
	}
	c.Reads, c.Writes = relations(q.Plan)
	askEnds(asker.Ask, c.Tasks, func(ends []job.Ends, err error) {
		if err != nil {
			done(nil, err)
			return
		}
		for i, t := range c.Tasks {
			if source := q.Plan.Stages[IDOf(&t).Stage].Source; source != nil && source.Earliest {
				t.Sources[0].Start = ends[i].LogStart
			} else if source != nil {
				t.Sources[0].Start = ends[i].LastStable
			}
		}
		done(c, nil)
	})
}

// Replace returns the command that gives a job another query, which takes over its positions and its
// state. The planner has checked that the plans allow this. Errors: broker.ErrUnknownTopic,
// ErrInvalid of package state/job, and those of Decode.
func Replace(b *broker.Broker, j *job.Job, q Query) (*jobstate.Replace, error) {
	old, err := Decode(j.Spec)
	if err != nil {
		return nil, err
	}
	s := &Spec{Query: q, SinkOwners: old.SinkOwners, SinkShards: old.SinkShards, Recoveries: old.Recoveries, Accepted: old.Accepted}
	if _, err := s.resolve(b, j.Tenant); err != nil {
		return nil, err
	}
	if !slices.Equal(s.Sources, old.Sources) || s.Sink != old.Sink {
		return nil, fmt.Errorf("%w: a topic of the query %s was deleted and created again: drop the query and create it anew", jobstate.ErrInvalid, j.Name)
	}
	r := &jobstate.Replace{ID: j.ID}
	r.Reads, r.Writes = relations(q.Plan)
	r.Spec, err = json.Marshal(s)
	return r, err
}

func relations(p *plan.Plan) (reads, writes []string) {
	for _, source := range p.Sources() {
		if !slices.Contains(reads, source.Relation) {
			reads = append(reads, source.Relation)
		}
	}
	return reads, []string{p.Sink.Relation}
}

// resolve sets the ids of the plan's topics, and returns the topics by id.
func (s *Spec) resolve(b *broker.Broker, tenant string) (topics map[record.TopicID]*shard.Topic, err error) {
	topics = map[record.TopicID]*shard.Topic{}
	idOf := func(name string) record.TopicID {
		t := b.Metadata.TopicOf(tenant, name)
		if t == nil {
			err = fmt.Errorf("%w: %q", broker.ErrUnknownTopic, name)
			return 0
		}
		topics[t.ID] = t
		return t.ID
	}
	s.Sources, s.Sink = make([]record.TopicID, len(s.Plan.Stages)), idOf(s.Plan.Sink.Topic)
	for i, stage := range s.Plan.Stages {
		if stage.Source != nil {
			s.Sources[i] = idOf(stage.Source.Topic)
		}
	}
	if name := s.Plan.Settings.DeadLetterTopic; name != "" {
		s.DeadLetters = idOf(name)
	}
	return topics, err
}

// firstTasks sets SinkOwners and SinkShards, and returns the tasks with which the job is created.
func (s *Spec) firstTasks(topics map[record.TopicID]*shard.Topic) (tasks []job.TaskDefinition, err error) {
	var homes []record.ShardID
	s.SinkShards = countKinesisShards(topics[s.Sink])
	for _, p := range topics[s.Sink].Partitions {
		if !slices.Contains(homes, p.Shard()) {
			homes = append(homes, p.Shard())
		}
		s.SinkOwners = append(s.SinkOwners, slices.Index(homes, p.Shard()))
	}
	if s.Feed != nil {
		homes = []record.ShardID{s.Feed.Home}
	}
	// Stages of the same depth do not send to each other, so a flush handles them together.
	depths := make([]int, len(s.Plan.Stages))
	for i, stage := range s.Plan.Stages {
		if stage.Source != nil {
			tasks = s.appendReaders(tasks, i, topics[s.Sources[i]], 0)
			continue
		}
		for _, input := range stage.Inputs {
			depths[i] = max(depths[i], depths[input]+1)
		}
		if depths[i] > math.MaxUint8 {
			return nil, fmt.Errorf("%w: its rows pass more than %d exchanges: split the query", jobstate.ErrInvalid, math.MaxUint8)
		}
		for index, home := range homes {
			id := exec.TaskID{Stage: i, Index: index}
			tasks = append(tasks, job.TaskDefinition{Home: home, Stage: uint8(depths[i]), Changelog: exec.HasState(stage), Spec: encodeID(id)})
		}
	}
	return tasks, nil
}

// appendReaders appends the tasks of a source stage, for the partitions from the given one on.
func (s *Spec) appendReaders(tasks []job.TaskDefinition, stage int, t *shard.Topic, from int) []job.TaskDefinition {
	for _, p := range t.Partitions[min(from, len(t.Partitions)):] {
		tasks = append(tasks, job.TaskDefinition{
			Home: p.Shard(), Sources: []jobstate.Source{{Topic: t.ID, Partition: p.Number(), Recoveries: p.Recoveries()}},
			Changelog: exec.HasState(s.Plan.Stages[stage]), Spec: encodeID(exec.TaskID{Stage: stage, Index: int(p.Number())}),
		})
	}
	return tasks
}
