package metrics

import (
	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// writeJobs writes the memory of all jobs at this node.
func writeJobs(s *scrape) {
	jobs := s.node.Jobs()
	if jobs == nil {
		return
	}
	var buffers, state, fixed, suspended float64
	for _, u := range jobs.LocalUsage() {
		buffers, state, fixed = buffers+float64(u.Buffers), state+float64(u.State), fixed+float64(u.Fixed)
		suspended += float64(len(u.SuspendedAt))
	}
	limits := jobs.MemoryLimits()
	s.by(gauge, "polylog_jobs_memory_bytes", "Memory of persistent queries, connectors and mirrors: buffers, state or fixed.", "for",
		map[string]float64{"buffers": buffers, "state": state, "fixed": fixed})
	s.by(gauge, "polylog_jobs_memory_limit_bytes", "The setting jobs.memory (buffers), and the memory at which new jobs are refused (fixed).", "for",
		map[string]float64{"buffers": float64(limits.Buffers), "fixed": float64(limits.Fixed)})
	s.one(gauge, "polylog_jobs_suspended", "Jobs that this node has suspended to save memory.", suspended)
}

// writeEachJob writes each job's memory at this node.
func writeEachJob(s *scrape) {
	var all []job.Usage
	if jobs := s.node.Jobs(); jobs != nil {
		all = jobs.LocalUsage()
	}
	t := newTable(s, all, func(u job.Usage) labels {
		return label("kind", u.Job.Kind, "name", u.Job.Name, "vhost", route.TenantName(u.Job.Tenant))
	})
	t.ints(gauge, "polylog_job_memory_bytes", "Memory of a persistent query, a connector or a mirror at this node.", job.Usage.Total)
	t.ints(gauge, "polylog_job_suspended", "1 while this node has suspended the job to save memory.", func(u job.Usage) int64 {
		return int64(len(u.SuspendedAt))
	})
}
