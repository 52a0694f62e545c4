// Package jobtest has a kind of job for the tests of the job runtime and for the simulator.
package jobtest

import (
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// KindName is the name under which Count is registered.
const KindName = "count"

// Count is a job in two stages. The first sends each record to the task that owns its key, which
// is the value's last byte. The second counts the records of each key in its changelog, and writes
// "value#count" to every sink. The value "panic" makes it panic.
type Count struct{ Broker *broker.Broker }

// Define returns a job with one counting task for each partition of the first sink.
func Define(name string, source *shard.Topic, sinks ...*shard.Topic) *jobstate.Create {
	c := &jobstate.Create{Job: job.Job{Kind: KindName, Name: name, Owner: jobstate.Owner{Loopback: true}}}
	c.Spec = fmt.Appendf(nil, "%d", source.ID)
	for _, t := range sinks {
		c.Spec = fmt.Appendf(c.Spec, " %d", t.ID)
	}
	for _, p := range sinks[0].Partitions {
		c.Tasks = append(c.Tasks, job.TaskDefinition{Home: p.Shard(), Stage: 1, Changelog: true})
	}
	c.Tasks = append(c.Tasks, readers(source, 0)...)
	return c
}

// Displace gives each reading task of a job the shard after its source's as its home.
func Displace(c *jobstate.Create, shards []record.ShardID) *jobstate.Create {
	for i := range c.Tasks {
		if t := &c.Tasks[i]; len(t.Sources) > 0 {
			t.Home = shards[(slices.Index(shards, t.Home)+1)%len(shards)]
		}
	}
	return c
}

func readers(source *shard.Topic, from int) (tasks []job.TaskDefinition) {
	for _, p := range source.Partitions[from:] {
		tasks = append(tasks, job.TaskDefinition{Home: p.Shard(), Sources: []jobstate.Source{{Topic: source.ID, Partition: p.Number()}}})
	}
	return tasks
}

// parse returns a job's source and sinks, and its number of counting tasks.
func parse(j *job.Job) (topics []record.TopicID, counters int) {
	for field := range strings.FieldsSeq(string(j.Spec)) {
		id, _ := strconv.ParseUint(field, 10, 64)
		topics = append(topics, record.TopicID(id))
	}
	for j.Tasks[counters].Stage == 1 {
		counters++
	}
	return topics, counters
}

// Rights implements job.Kind.
func (Count) Rights(j *job.Job) []job.Right {
	return []job.Right{{Action: access.Consume, Resource: access.Resource{Type: access.Topic, Name: j.Name}}}
}

// NewTasks implements job.Kind.
func (k Count) NewTasks(j *job.Job) []job.TaskDefinition {
	topics, counters := parse(j)
	if t := k.Broker.Jobs.Topic(topics[0]); t != nil && len(t.Partitions) > len(j.Tasks)-counters {
		return readers(t, len(j.Tasks)-counters)
	}
	return nil
}

// Open implements job.Kind.
func (Count) Open(env *job.Env) (job.Task, error) {
	topics, counters := parse(env.Job)
	t := &task{env: env, counters: counters, counts: counts{}}
	if env.Task >= counters {
		t.inputs = []*job.Input{env.Source(0)}
		return t, nil
	}
	for sender := counters; sender < len(env.Job.Tasks); sender++ {
		t.inputs = append(t.inputs, env.Inbox(sender))
	}
	for _, id := range topics[1:] {
		n, err := env.SinkPartitions(id)
		if err != nil {
			return nil, err
		}
		sink, err := env.Sink(id, env.Task%n)
		if err != nil {
			return nil, err
		}
		t.sinks = append(t.sinks, sink)
	}
	return t, nil
}

// OpenStandby implements job.StandbyKind.
func (Count) OpenStandby(env *job.StandbyEnv) (job.Standby, error) {
	return &standby{env.Changelog(), counts{}}, nil
}

// counts maps a key to its number of records.
type counts map[string]int

// load reads some of a changelog, and reports whether more may follow.
func (c counts) load(changelog *job.Input) (more bool, err error) {
	records, err := changelog.Peek(100)
	for _, r := range records {
		c[string(r.Key)], _ = strconv.Atoi(string(r.Value))
	}
	changelog.Advance(len(records))
	return len(records) > 0, err
}

type standby struct {
	changelog *job.Input
	counts    counts
}

func (s *standby) Step(time.Time, job.Budget) (bool, error) { return s.counts.load(s.changelog) }
func (*standby) Close(bool)                                 {}

type task struct {
	env      *job.Env
	counters int
	inputs   []*job.Input
	sinks    []*job.Output
	counts   counts
	loaded   bool
}

func (t *task) Step(_ time.Time, budget job.Budget) (more bool, err error) {
	if log := t.env.Changelog(); log != nil && !t.loaded {
		more, err = t.counts.load(&log.Input)
		if more || err != nil {
			return more, err
		}
		t.loaded = true
	}
	for _, in := range t.inputs {
		if budget.Spent() {
			return true, nil
		}
		records, err := in.Peek(3)
		for i := 0; err == nil && i < len(records); i++ {
			err, more = t.process(records[i]), true
			in.Advance(1)
		}
		if err != nil {
			return false, err
		}
	}
	t.env.Flushed()
	return more, nil
}

func (t *task) process(r record.Record) error {
	if string(r.Value) == "panic" {
		panic("as the record asked")
	}
	r.Key = r.Value[len(r.Value)-1:]
	if t.sinks == nil {
		return t.env.ToTask(int(crc32.ChecksumIEEE(r.Key)) % t.counters).Add(&r)
	}
	t.counts[string(r.Key)]++
	t.env.Count(0, 1)
	count := strconv.Itoa(t.counts[string(r.Key)])
	r.Value = []byte(string(r.Value) + "#" + count)
	err := t.env.Changelog().Put(r.Key, []byte(count))
	for _, sink := range t.sinks {
		err = errors.Join(err, sink.Add(&r))
	}
	return err
}

func (*task) Checkpoint(dst []byte) ([]byte, error) { return dst, nil }
func (*task) Committed()                            {}
func (*task) Close(bool)                            {}

// Verify returns an error unless the values of a sink, partition after partition, are the result
// of counting each input exactly once.
func Verify(inputs, outputs []string) error {
	missing, seen := counts{}, counts{}
	for _, value := range inputs {
		missing[value]++
	}
	for _, output := range outputs {
		value, count, _ := strings.Cut(output, "#")
		key := value[len(value)-1:]
		seen[key]++
		missing[value]--
		if missing[value] < 0 {
			return fmt.Errorf("the output %s is repeated, or has no input", output)
		}
		if count != strconv.Itoa(seen[key]) {
			return fmt.Errorf("the output %s is number %d of its key", output, seen[key])
		}
	}
	if len(outputs) != len(inputs) {
		return fmt.Errorf("%d inputs have %d outputs", len(inputs), len(outputs))
	}
	return nil
}

func (*task) Memory(bool) job.TaskMemory { return job.TaskMemory{} }
