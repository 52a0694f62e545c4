package apitypes

// The kinds of a mirror's inactive jobs.
const (
	JobType        = "type"
	JobDeclaration = "declaration"
	JobStreamQuery = "stream query"
	JobTableQuery  = "table query"
	JobSink        = "sink"
	JobSource      = "source"
)

// The outcomes of starting an inactive job.
const (
	JobStarted   = "started"
	JobDiscarded = "discarded"
	JobFailed    = "failed"
	// JobReady and JobBlocked are the outcomes of a dry run.
	JobReady   = "ready"
	JobBlocked = "blocked"
)

// The positions at which a stream's query can start.
const (
	StartEarliest = "earliest"
	StartLatest   = "latest"
)

// MirrorJob is an SQL definition or a connector that a mirror has copied, and that has not been started.
type MirrorJob struct {
	Name    string `json:"name" yaml:"name"`
	Vhost   string `json:"vhost" yaml:"vhost"`
	Kind    string `json:"kind" yaml:"kind" doc:"type, declaration, stream query, table query, sink or source."`
	Outcome string `json:"outcome,omitempty" yaml:"outcome,omitempty" doc:"In the result of start-jobs: started, discarded or failed; ready or blocked in a dry run."`
	Remark  string `json:"remark,omitempty" yaml:"remark,omitempty" doc:"How the job continues, or why it cannot start."`
}

// MirrorJobsStart holds the arguments for starting a mirror's inactive jobs.
type MirrorJobsStart struct {
	Jobs               []string `json:"jobs,omitempty" doc:"The names of jobs in the request's vhost. The default is all, in all vhosts."`
	Streams            string   `json:"streams,omitempty" doc:"Where the queries of streams start: earliest repeats results, latest leaves a gap. Required if there is such a query."`
	AcceptRemovedInput bool     `json:"acceptRemovedInput,omitempty" doc:"Rebuild tables even if some of their input has been removed."`
	Discard            bool     `json:"discard,omitempty" doc:"Delete the copied definitions instead of starting them."`
	DryRun             bool     `json:"dryRun,omitempty" doc:"Say what would happen, also before the switch, and change nothing."`
}

// MirrorJobsResult is the result of starting a mirror's inactive jobs.
type MirrorJobsResult struct {
	Jobs []MirrorJob `json:"jobs" yaml:"jobs" doc:"In the order in which they start. A job that has failed stays inactive."`
}

// Count returns the number of jobs with an outcome.
func (r *MirrorJobsResult) Count(outcome string) (n int) {
	for _, j := range r.Jobs {
		if j.Outcome == outcome {
			n++
		}
	}
	return n
}
