package task

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/record"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// askFunc is job.Asker.Ask.
type askFunc func(job.Request, func(job.Answer, error))

// askEnds passes done the bounds of the tasks' source partitions, by task number. It sends one request
// to each shard.
func askEnds(ask askFunc, tasks []job.TaskDefinition, done func([]job.Ends, error)) {
	var requests []job.EndOffsets
	var numbers [][]int // of the tasks in each request
	for number, t := range tasks {
		if len(t.Sources) == 0 {
			continue
		}
		i := slices.IndexFunc(requests, func(r job.EndOffsets) bool { return r.Shard == t.Home })
		if i < 0 {
			i, requests, numbers = len(requests), append(requests, job.EndOffsets{Shard: t.Home}), append(numbers, nil)
		}
		requests[i].Partitions, numbers[i] = append(requests[i].Partitions, t.Sources[0]), append(numbers[i], number)
	}
	ends := make([]job.Ends, len(tasks))
	together(len(requests), func(err error) { done(ends, err) }, func(i int, done func(error)) {
		ask(requests[i], func(a job.Answer, err error) {
			for k, e := range a.Ends {
				ends[numbers[i][k]] = e
			}
			done(err)
		})
	})
}

// topicEnds passes done the bounds of a topic's partitions. A deleted topic has none.
func (k *Kind) topicEnds(ask askFunc, id record.TopicID, done func([]job.Ends, error)) {
	t := k.opts.Broker.Jobs.Topic(id)
	if t == nil {
		done(nil, nil)
		return
	}
	readers := make([]job.TaskDefinition, len(t.Partitions))
	for i, p := range t.Partitions {
		readers[i] = job.TaskDefinition{Home: p.Shard(), Sources: []jobstate.Source{{Topic: id, Partition: p.Number()}}}
	}
	askEnds(ask, readers, done)
}

// sourceEnds passes done the end offsets of a query's sources, by stage and partition. It first awaits the
// writers of the stages that follows chooses. follows is called only before sourceEnds returns.
func (k *Kind) sourceEnds(ask askFunc, sources []record.TopicID, follows func(stage int) bool, done func([][]record.Offset, error)) {
	all := make([][]record.Offset, len(sources))
	together(len(sources), func(err error) { done(all, err) }, func(stage int, done func(error)) {
		switch id := sources[stage]; {
		case id == 0:
			done(nil)
		case follows(stage) && k.opts.Broker.Jobs.Topic(id) != nil:
			k.samplerOf(id).barrier(func(ends []record.Offset, err error) {
				all[stage] = ends
				done(err)
			})
		default:
			k.topicEnds(ask, id, func(ends []job.Ends, err error) {
				for _, e := range ends {
					all[stage] = append(all[stage], e.LastStable)
				}
				done(err)
			})
		}
	})
}
