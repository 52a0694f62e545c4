package task

import (
	"errors"
	"slices"
	"sync"

	"github.com/polylog-mq/polylog/internal/bridge/job"
)

// askEnds passes done the bounds of the tasks' source partitions, by task number. It sends one request
// to each shard. At least one task must have a source.
func askEnds(ask func(job.Request, func(job.Answer, error)), tasks []job.TaskDefinition, done func([]job.Ends, error)) {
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
	var mu sync.Mutex
	var failure error
	ends, waiting := make([]job.Ends, len(tasks)), len(requests)
	for i, request := range requests {
		ask(request, func(a job.Answer, err error) {
			mu.Lock()
			for k, e := range a.Ends {
				ends[numbers[i][k]] = e
			}
			failure, waiting = errors.Join(failure, err), waiting-1
			last := waiting == 0
			mu.Unlock()
			if last {
				done(ends, failure)
			}
		})
	}
}
