package apitypes

// Review is the answer to GET /v1/production-check.
type Review struct {
	Status string        `json:"status" yaml:"status" doc:"failed if any check has failed, otherwise unknown if any is unknown, and otherwise passed."`
	Nodes  []uint64      `json:"nodes" yaml:"nodes" doc:"The nodes whose settings were checked."`
	Checks []ReviewCheck `json:"checks" yaml:"checks"`
}

// ReviewCheck is the result of one item of the production checklist.
type ReviewCheck struct {
	Name     string          `json:"name" yaml:"name"`
	Status   string          `json:"status" yaml:"status" doc:"passed, failed, unknown or skipped."`
	Message  string          `json:"message,omitempty" yaml:"message,omitempty" doc:"What a check that has passed has seen."`
	Findings []ReviewFinding `json:"findings,omitempty" yaml:"findings,omitempty"`
}

// ReviewFinding is a problem, or something that could not be checked. The wording of its texts may change.
type ReviewFinding struct {
	Status  string         `json:"status" yaml:"status" doc:"failed or unknown."`
	Problem string         `json:"problem" yaml:"problem"`
	Advice  string         `json:"advice" yaml:"advice" doc:"What to do."`
	Nodes   []uint64       `json:"nodes,omitempty" yaml:"nodes,omitempty" doc:"The nodes that it concerns."`
	Count   int            `json:"count,omitempty" yaml:"count,omitempty" doc:"The number of queues, topics or streams that it concerns."`
	Objects []ReviewObject `json:"objects,omitempty" yaml:"objects,omitempty" doc:"The first 100 of them, by vhost and name."`
}

// ReviewObject names a queue, topic or stream.
type ReviewObject struct {
	Vhost string `json:"vhost" yaml:"vhost"`
	Name  string `json:"name" yaml:"name"`
}

// The statuses of a review, its checks and their findings.
const (
	ReviewPassed  = "passed"
	ReviewFailed  = "failed"
	ReviewUnknown = "unknown" // nothing was found, but not everything could be seen
	ReviewSkipped = "skipped"
)

// NotReviewed lists the items of the production checklist that no server can see.
const NotReviewed = "disks and sizing, a copy of the backup key, a restore drill, the clients' settings, and alerts"
