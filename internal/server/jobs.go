package server

import (
	"github.com/polylog-mq/polylog/internal/bridge/connect"
	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/bridge/mirror"
	"github.com/polylog-mq/polylog/internal/sql/task"
)

// jobKinds returns the kinds of jobs that the server runs, by the name that their definitions
// have in Kind. It is called once, when the broker is ready.
func (s *Server) jobKinds() map[string]job.Kind {
	return map[string]job.Kind{task.KindName: s.sqlTasks, mirror.KindName: s.Mirrors(), connect.KindName: s.connectors.Load().Kind()}
}

// runJobs starts the job runtime, which has no goroutine or timer while there is no job. In a
// restored cluster, jobs wait until it is resumed.
func (s *Server) runJobs() {
	c := &s.opts.Config.Jobs
	paused := s.Broker().Metadata.Backup().Paused
	jobs := job.Start(job.Options{
		Broker: s.Broker(), Kinds: s.jobKinds(), Clock: s.opts.Clock, Logger: s.log, Budget: s.Budget(),
		Workers: c.Workers, Paused: c.Paused, Deferred: paused,
	})
	s.connectors.Load().Start(jobs)
	s.jobs.Store(jobs)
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
