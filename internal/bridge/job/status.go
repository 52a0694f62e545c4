package job

import (
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/broker/jobs"
	"github.com/polylog-mq/polylog/internal/record"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// Status is a job with the committed state of its tasks.
type Status struct {
	Job *Job
	// Tasks is in the order of Job.Tasks.
	Tasks []TaskStatus
}

// TaskStatus is the committed state of one task.
type TaskStatus struct {
	// Err is why the task's shard did not answer. The task's state is then unknown, and the other
	// fields are those of a task that has never run.
	Err error
	jobs.TaskStatus
	// Lag is the number of offsets in the task's sources that it can read and has not committed,
	// or -1 if that is unknown, as for a deleted source.
	Lag int64
}

// Status passes done the current status of a job, at any node. done is called as by Asker.Ask.
// Errors: ErrUnknown of package state/job, and those of the metadata group's read barrier.
func (rt *Runtime) Status(id ID, done func(*Status, error)) {
	rt.Ask(CurrentDefinitions{}, func(_ Answer, err error) {
		j := rt.definitions().Job(id)
		if err == nil && j == nil {
			err = fmt.Errorf("%w: id %d", jobstate.ErrUnknown, id)
		}
		if err != nil {
			done(nil, err)
			return
		}
		s := &Status{Job: j, Tasks: make([]TaskStatus, len(j.Tasks))}
		requests := byShard(j, func(*TaskDefinition) bool { return true })
		answered := afterAll(len(requests), func() { done(s, nil) })
		for _, r := range requests {
			rt.askStatus(s, r, answered)
		}
	})
}

// askStatus fills in the status of one shard's tasks.
func (rt *Runtime) askStatus(s *Status, r TaskStatuses, done func()) {
	rt.Ask(r, func(a Answer, err error) {
		ends := EndOffsets{Shard: r.Shard}
		for i, task := range r.Tasks {
			t := &s.Tasks[task]
			t.Err, t.Lag, t.Progress = err, -1, &jobstate.Progress{Key: jobstate.Key{Job: r.Job, Task: task}}
			if err == nil {
				t.TaskStatus = a.Tasks[i]
			}
			ends.Partitions = append(ends.Partitions, s.Job.Tasks[task].Sources...)
		}
		if err != nil {
			done()
			return
		}
		rt.Ask(ends, func(a Answer, err error) {
			if err == nil {
				s.setLag(r.Tasks, a.Ends)
			}
			done()
		})
	})
}

// setLag sets the lag of some tasks from the ends of all their sources.
func (s *Status) setLag(tasks []int32, ends []Ends) {
	for _, task := range tasks {
		t := &s.Tasks[task]
		t.Lag = 0
		for i, source := range s.Job.Tasks[task].Sources {
			next := source.Start
			if i < len(t.Offsets) {
				next = t.Offsets[i]
			}
			t.Lag += int64(max(ends[0].LastStable-max(next, ends[0].LogStart), 0))
			ends = ends[1:]
		}
	}
}

// byShard returns a request for each home shard of the chosen tasks of a job.
func byShard(j *Job, chosen func(*TaskDefinition) bool) (requests []TaskStatuses) {
	for task := range j.Tasks {
		if t := &j.Tasks[task]; chosen(t) {
			requests = addTask(requests, j.ID, t.Home, int32(task))
		}
	}
	return requests
}

func addTask(requests []TaskStatuses, id ID, home record.ShardID, task int32) []TaskStatuses {
	i := slices.IndexFunc(requests, func(r TaskStatuses) bool { return r.Shard == home })
	if i < 0 {
		return append(requests, TaskStatuses{home, id, []int32{task}})
	}
	requests[i].Tasks = append(requests[i].Tasks, task)
	return requests
}

// afterAll returns a function whose n-th call, from any goroutine, calls done.
func afterAll(n int, done func()) func() {
	var calls atomic.Int64
	return func() {
		if calls.Add(1) == int64(n) {
			done()
		}
	}
}
