package server

import (
	"cmp"
	"runtime"

	"github.com/polylog-mq/polylog/internal/bridge/connect"
	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/bridge/mirror"
	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/sql/store"
	"github.com/polylog-mq/polylog/internal/sql/task"
)

// jobKinds returns the kinds of jobs that the server runs, by the name that their definitions
// have in Kind. It is called once, when the broker is ready.
func (s *Server) jobKinds() map[string]job.Kind {
	return map[string]job.Kind{task.KindName: s.sqlTasks, mirror.KindName: s.Mirrors(), connect.KindName: s.connectors.Load().Kind()}
}

// newJobMemory returns the limits that all jobs of the node share.
func (s *Server) newJobMemory() job.MemoryLimits {
	total := cmp.Or(s.memory.planned(s.memory.now().Limit), assumedMemory)
	setting, _ := s.opts.Config.Jobs.Memory.Of(total) // it was checked when it was read
	buffers := max(int64(setting), leastJobMemory)
	return job.MemoryLimits{
		Buffers: buffers, Fixed: max(int64(total)/fixedJobsDivisor, 2*buffers), Transfers: budget.New(buffers, s.log),
		Check: s.memory.afterAllocation,
	}
}

// jobsAndState implements sheddable. Many small states can fill sql.memory without any job being worth a suspension.
type jobsAndState struct {
	*job.Runtime
	state *store.Memory
}

func (j jobsAndState) SetPressed(pressed bool) {
	j.Runtime.SetPressed(pressed)
	j.state.SetPressed(pressed)
}

// runJobs starts the job runtime, which has no goroutine or timer while there is no job. In a
// restored cluster, jobs wait until it is resumed.
func (s *Server) runJobs() {
	c := &s.opts.Config.Jobs
	paused := s.Broker().Metadata.Backup().Paused
	jobs := job.Start(job.Options{
		Broker: s.Broker(), Kinds: s.jobKinds(), Clock: s.opts.Clock, Logger: s.log, Memory: s.jobMemory, Peers: s.Calls(),
		Workers: c.Workers, Cores: runtime.GOMAXPROCS(0), Paused: c.Paused, Deferred: paused,
	})
	s.connectors.Load().Start(jobs)
	s.jobs.Store(jobs)
	s.memory.govern(jobsAndState{jobs, s.sqlMemory})
	if paused {
		s.running.Go(func() {
			if s.backup.AwaitResumed(s.halted) == nil {
				jobs.Begin()
			}
		})
	}
}

// Jobs returns the job runtime, or nil until the node has started.
func (s *Server) Jobs() *job.Runtime { return s.jobs.Load() }
