package server

import (
	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/sql/task"
)

// jobKinds returns the kinds of jobs that the server runs, by the name that their definitions
// have in Kind. It is called once, when the broker is ready.
func (s *Server) jobKinds() map[string]job.Kind {
	return map[string]job.Kind{task.KindName: s.sqlTasks}
}

// runJobs starts the job runtime, which has no goroutine or timer while there is no job.
func (s *Server) runJobs() {
	c := &s.opts.Config.Jobs
	s.jobs.Store(job.Start(job.Options{
		Broker: s.Broker(), Kinds: s.jobKinds(), Clock: s.opts.Clock, Logger: s.log, Budget: s.Budget(),
		Workers: c.Workers, Paused: c.Paused,
	}))
}

// Jobs returns the job runtime, or nil until the node has started.
func (s *Server) Jobs() *job.Runtime { return s.jobs.Load() }
