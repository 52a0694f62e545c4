package apitypes

import (
	"cmp"
	"slices"
	"time"
)

// Health is the answer to GET /v1/health.
type Health struct {
	// Healthy is false if any check is critical, or if a check named in the request has a
	// warning.
	Healthy bool      `json:"healthy" yaml:"healthy"`
	Checks  []Check   `json:"checks" yaml:"checks"`
	Notes   []Finding `json:"notes,omitempty" yaml:"notes,omitempty" doc:"Findings that need no action."`
	Muted   []Finding `json:"muted,omitempty" yaml:"muted,omitempty" doc:"Warnings that a rule has muted. They do not affect their checks."`
}

// Check is the result of one health check.
type Check struct {
	Name   string `json:"name" yaml:"name"`
	Status string `json:"status" yaml:"status"`
	// Message is for humans; its wording may change.
	Message  string    `json:"message" yaml:"message"`
	Harm     Harm      `json:"harm,omitempty" yaml:"harm,omitempty" doc:"The worst harm that the check has found: loss, stopped or lag."`
	Findings []Finding `json:"findings,omitempty" yaml:"findings,omitempty" doc:"All problems, the worst first. The message names only the first few."`
}

// Finding is the problem of one object, such as a queue or a group.
type Finding struct {
	// Message is for humans; its wording may change.
	Message string `json:"message" yaml:"message"`
	Harm    Harm   `json:"harm,omitempty" yaml:"harm,omitempty" doc:"loss, stopped or lag; omitted for a risk."`

	Code     string       `json:"code" yaml:"code" doc:"The stable name of the symptom, such as READER_BEHIND."`
	Object   HealthObject `json:"object" yaml:"object"`
	Check    string       `json:"check" yaml:"check"`
	Scope    string       `json:"scope" yaml:"scope" doc:"broker or application."`
	Severity string       `json:"severity" yaml:"severity" doc:"note, warning or critical."`
	Start    time.Time    `json:"start,omitzero" yaml:"start,omitempty" doc:"When the oldest message began to wait, the latest loss happened, or the node first saw the problem."`
	Cause    string       `json:"cause,omitempty" yaml:"cause,omitempty" doc:"A stable word such as no-consumer; omitted if the message says all that is known."`
	Evidence []Evidence   `json:"evidence,omitempty" yaml:"evidence,omitempty"`
	Remedy   string       `json:"remedy" yaml:"remedy" doc:"The next step."`
	MutedBy  *HealthRule  `json:"mutedBy,omitempty" yaml:"mutedBy,omitempty"`
}

// HealthObject is what a finding is about.
type HealthObject struct {
	Kind   string `json:"kind" yaml:"kind" doc:"queue, topic, stream, group, exchange, query, connector, shovel, upstream, mirror, node, cluster or check."`
	Vhost  string `json:"vhost,omitempty" yaml:"vhost,omitempty"`
	Name   string `json:"name,omitempty" yaml:"name,omitempty"`
	Stream string `json:"stream,omitempty" yaml:"stream,omitempty" doc:"The stream of a Redis group."`
}

// Evidence is one fact behind a finding. It is for humans; its wording may change.
type Evidence struct {
	Name  string `json:"name" yaml:"name"`
	Value string `json:"value" yaml:"value"`
}

// HealthRule is an expectation or a mute. Its kind, name, stream and mute identify it within a vhost.
type HealthRule struct {
	Kind    string    `json:"kind" yaml:"kind" required:"true" doc:"As in a finding's object."`
	Name    string    `json:"name,omitempty" yaml:"name,omitempty" doc:"A * at the end stands for any text."`
	Stream  string    `json:"stream,omitempty" yaml:"stream,omitempty" doc:"The stream of a Redis group."`
	Mute    string    `json:"mute,omitempty" yaml:"mute,omitempty" doc:"The code to mute; omitted in an expectation."`
	MaxLag  string    `json:"maxLag,omitempty" yaml:"maxLag,omitempty" doc:"How long messages may wait, such as 26h; only in an expectation."`
	Reason  string    `json:"reason,omitempty" yaml:"reason,omitempty"`
	For     string    `json:"for,omitempty" yaml:"for,omitempty" doc:"In a request: how long a mute lasts, such as 2h; omitted for a permanent rule."`
	Strict  bool      `json:"strict,omitempty" yaml:"strict,omitempty" doc:"In a request: refuse an expectation that does not reach the object's readers."`
	Until   time.Time `json:"until,omitzero" yaml:"until,omitempty" doc:"In a response: when a temporary mute ends."`
	Warning string    `json:"warning,omitempty" yaml:"warning,omitempty" doc:"In the response to a change: why the rule has no effect at present."`
}

// Harm is what a problem does to messages. It is "" if the problem is only a risk, or its effect is unknown.
type Harm string

// The kinds of harm, from the least to the worst.
const (
	HarmLag     Harm = "lag"     // messages arrive late
	HarmStopped Harm = "stopped" // messages do not flow
	HarmLoss    Harm = "loss"    // messages are lost, or results are wrong
)

// Compare returns a positive number if h is worse than other, a negative one if it is less bad, and else 0.
func (h Harm) Compare(other Harm) int {
	order := []Harm{HarmLag, HarmStopped, HarmLoss}
	return cmp.Compare(slices.Index(order, h), slices.Index(order, other))
}

// The statuses of a check.
const (
	StatusOK       = "ok"
	StatusWarning  = "warning"  // an operator should investigate
	StatusCritical = "critical" // clients are refused, or would be after one more failure
)

// The thresholds of checks, unless a request sets others.
const (
	DefaultMaxLag          = 5 * time.Minute
	DefaultCertificateDays = 30
)

// String describes the rule in a few words.
func (r HealthRule) String() string {
	object := r.Object()
	if r.Stream != "" {
		object += " on " + r.Stream
	}
	if r.Mute != "" {
		return "the mute of " + r.Mute + " for " + object
	}
	return "the expectation for " + object
}

// Object returns KIND/NAME, or only the kind if there is no name.
func (r HealthRule) Object() string {
	if r.Name == "" {
		return r.Kind
	}
	return r.Kind + "/" + r.Name
}
