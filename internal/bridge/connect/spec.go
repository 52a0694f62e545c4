package connect

import (
	"encoding/json"
	"fmt"
	"iter"
	"regexp"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/feed"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// KindName is the kind of the jobs that are connectors.
const KindName = feed.SourceKind

// spec is the spec of a connector's job (docs/format/connectors.md).
type spec struct {
	// Config is as the user gave it.
	Config rest.Config `json:"config"`
	Sink   bool        `json:"sink,omitempty"`
	// OutsideRegistries lists the converters, such as "value", that use the registry at their schema.registry.url.
	OutsideRegistries []string `json:"outsideRegistries,omitempty"`
	// Stopped tells the state STOPPED from PAUSED. The job is paused in both.
	Stopped bool `json:"stopped,omitempty"`
	// Changed is when a user last changed the connector, and Deleted when a user deleted it. Both are in
	// milliseconds since 1970, or 0.
	Changed int64 `json:"changed,omitempty"`
	Deleted int64 `json:"deleted,omitempty"`

	// Reset counts the changes of offsets by users. A position has the count that it reflects, so each
	// task applies a change once, when it next starts. Cleared is the count at the last deletion of all offsets.
	Reset   uint64 `json:"reset,omitempty"`
	Cleared uint64 `json:"cleared,omitempty"`
	// Position is a source's position as of Reset.
	Position []byte `json:"position,omitempty"`
	// Starts are the offsets that a sink took from its group, or that users have set.
	Starts []start `json:"starts,omitempty"`
	// Left are the offsets that a deleted sink's group had at the deletion.
	Left []start `json:"left,omitempty"`
	// Recoveries has the number of each shard's recoveries at the sink's creation, or when all its offsets were last deleted.
	Recoveries map[record.ShardID]uint32 `json:"recoveries,omitempty"`
	// Accepted is the job's revision before the latest change if that has accepted a rollback, and otherwise 0.
	Accepted uint64 `json:"accepted,omitempty"`
	// TopicsReset counts the requests to forget the topics that a source has written.
	TopicsReset uint64 `json:"topicsReset,omitempty"`
	// Snapshots has the requests that a source may not have taken yet, at most one for each table.
	Snapshots []snapshotRequest `json:"snapshots,omitempty"`
	// Reader is the home shard of the task that reads all of a sink's partitions (ADR 78), or 0.
	Reader record.ShardID `json:"reader,omitempty"`
}

// start is the offset of a partition as of a value of spec.Reset. The offset -1 means none.
type start struct {
	partitionKey
	Offset int64  `json:"offset"`
	Reset  uint64 `json:"reset,omitempty"`
	// Recoveries is the number of the shard's recoveries when a user set the offset.
	Recoveries uint32 `json:"recoveries,omitempty"`
}

// setStart makes a partition's task continue at an offset, as part of the change that Reset counts.
func (s *spec) setStart(key partitionKey, offset int64, recoveries uint32) {
	s.Starts = append(slices.DeleteFunc(s.Starts, func(old start) bool { return old.partitionKey == key }),
		start{key, offset, s.Reset, recoveries})
}

// isChosen reports whether a user has ever set or reset a partition's offset.
func (s *spec) isChosen(key partitionKey) bool {
	return s.Cleared > 0 || slices.ContainsFunc(s.Starts, func(at start) bool { return at.partitionKey == key && at.Reset > 0 })
}

// followGroup prepares a deleted sink to run again, given its group's offsets. Where someone has moved or
// removed an offset since the deletion, that replaces the kept position.
func (s *spec) followGroup(offsets []start) {
	s.Reset++
	for _, old := range s.Left {
		if !slices.Contains(offsets, old) {
			s.setStart(old.partitionKey, -1, 0)
		}
	}
	for _, now := range offsets {
		if !slices.Contains(s.Left, now) {
			s.setStart(now.partitionKey, now.Offset, 0)
		}
	}
	s.Left = nil
}

// partitionKey names a partition.
type partitionKey struct {
	Topic  record.TopicID `json:"topic"`
	Number int32          `json:"partition"`
}

func keyOf(p inputPartition) partitionKey { return partitionKey{p.topic.ID, p.Number()} }

func specOf(j *job.Job) (*spec, error) {
	s := new(spec)
	if err := json.Unmarshal(j.Spec, s); err != nil {
		return nil, fmt.Errorf("reading the definition of the connector %q: %w", j.Name, err)
	}
	return s, nil
}

func (s *spec) encode() []byte {
	text, _ := json.Marshal(s) // it has only strings and numbers
	return text
}

func (s *spec) typeName() string {
	if s.Sink {
		return rest.Sink
	}
	return rest.Source
}

// subscription is the topics that a sink reads.
type subscription struct {
	names   []string
	pattern *regexp.Regexp // nil without topics.regex
}

// subscriptionOf reads the settings that allow no placeholder, so it needs no file. The error is a
// plugin.Problem.
func subscriptionOf(config rest.Config) (s subscription, err error) {
	s.names = namesIn(config[topicsName])
	if expression := strings.TrimSpace(config[topicsRegexName]); expression != "" {
		s.pattern, err = plugin.Pattern(topicsRegexName, expression)
	}
	return s, err
}

// namesIn returns the names in a list with commas, each once.
func namesIn(list string) (names []string) {
	for name := range strings.SplitSeq(list, ",") {
		name = strings.TrimSpace(name)
		if name != "" && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

func (s subscription) matches(name string) bool {
	return slices.Contains(s.names, name) || s.pattern != nil && s.pattern.MatchString(name)
}

// topics yields the topics and streams that exist now.
func (s subscription) topics(meta *metadata.Metadata, tenant string) iter.Seq[*shard.Topic] {
	return func(yield func(*shard.Topic) bool) {
		candidates := meta.TopicsOf(tenant)
		if s.pattern == nil {
			var named []*shard.Topic
			for _, name := range s.names {
				named = append(named, meta.TopicOf(tenant, name))
			}
			candidates = slices.Values(named)
		}
		for t := range candidates {
			if t != nil && t.IsLog() && s.matches(t.Name) && !yield(t) {
				return
			}
		}
	}
}

// inputPartition is a partition that a sink reads.
type inputPartition struct {
	*shard.Partition
	topic *shard.Topic
	// reader is the home shard of the task that reads it.
	reader record.ShardID
}

// input returns a partition as the sink reads it. A resharded stream stays with the tasks of its own shards,
// since only a replica shows where a Kinesis shard begins.
func (s *spec) input(t *shard.Topic, p *shard.Partition) inputPartition {
	if s.Reader == 0 || t.Resharded != nil {
		return inputPartition{p, t, p.Shard()}
	}
	return inputPartition{p, t, s.Reader}
}

// describe returns the partition for a connector, without a position.
func (p inputPartition) describe() plugin.Partition {
	return plugin.Partition{
		Topic: p.topic.Name, TopicID: p.topic.UUID, Number: p.Number(), Count: int32(len(p.topic.Partitions)),
		Mirrored: p.topic.Mirror.Phase != topic.NotMirrored,
	}
}

// inputsOf returns the partitions that a connector reads now, in all shards.
func (s *Service) inputsOf(tenant string, sp *spec) (all []inputPartition) {
	if subscribed, err := subscriptionOf(sp.Config); sp.Sink && err == nil {
		for t := range subscribed.topics(s.broker.Metadata, tenant) {
			for _, p := range t.Partitions {
				all = append(all, sp.input(t, p))
			}
		}
	}
	return all
}

// isReadBy reports whether the partition belongs to a task. A task with a spec consumes a queue instead.
func (p inputPartition) isReadBy(t job.TaskDefinition) bool {
	return len(t.Spec) == 0 && t.Home == p.reader
}

// missingTasks returns a task for each queue and each shard of a sink's input that has none. Every job needs
// a task, so a source, or a sink without input, gets one in the shard of HomeOf.
func (s *Service) missingTasks(j *job.Job, sp *spec) (missing []job.TaskDefinition) {
	missing = s.missingQueueTasks(j, sp)
	for _, p := range s.inputsOf(j.Tenant, sp) {
		if !slices.ContainsFunc(j.Tasks, p.isReadBy) && !slices.ContainsFunc(missing, p.isReadBy) {
			missing = append(missing, job.TaskDefinition{Home: p.reader})
		}
	}
	if len(j.Tasks)+len(missing) == 0 {
		return []job.TaskDefinition{{Home: s.HomeOf(j.Tenant, j.Name)}}
	}
	return missing
}
