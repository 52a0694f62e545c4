package apitypes

import "time"

// Account says where the messages of a queue, share group, topic or stream have gone.
type Account struct {
	Received     int64     `json:"received" yaml:"received" doc:"It equals held plus acknowledged plus all removed. Topics and streams count offsets, and never acknowledge."`
	Held         int64     `json:"held" yaml:"held" doc:"Messages that are still there, in any state."`
	Acknowledged int64     `json:"acknowledged" yaml:"acknowledged"`
	Removed      []Removed `json:"removed" yaml:"removed"`
	Recent       []Removal `json:"recent,omitempty" yaml:"recent,omitempty" doc:"The latest removals, newest first; at most 64."`
}

// Removed counts the messages that were removed for one reason, with one outcome.
type Removed struct {
	Reason   string `json:"reason" yaml:"reason" doc:"For queues and share groups: expired, max_length, rejected, delivery_limit, purged, moved, deleted or retention. For topics and streams: age, size or request. For both: mirrored, or unknown for what left before counting began."`
	Outcome  string `json:"outcome,omitempty" yaml:"outcome,omitempty" doc:"dropped (no target is configured), dead_lettered or undeliverable (no target was reached)."`
	Messages int64  `json:"messages" yaml:"messages"`
}

// Removal is consecutive offsets that were removed for one reason.
type Removal struct {
	Removed   `yaml:",inline"`
	Topic     string    `json:"topic" yaml:"topic"`
	Partition int32     `json:"partition" yaml:"partition"`
	First     int64     `json:"first" yaml:"first"`
	Last      int64     `json:"last" yaml:"last"`
	Target    string    `json:"target,omitempty" yaml:"target,omitempty" doc:"The first queue that got the dead letters, if it still exists and the user may describe it."`
	Since     time.Time `json:"since" yaml:"since"`
	Until     time.Time `json:"until" yaml:"until"`
}

var reasonLabels = map[string]string{
	"unknown": "left before counting began", "max_length": "over the max length", "delivery_limit": "over the delivery limit",
	"retention": "removed by retention", "mirrored": "removed at the source",
	"age": "removed by age", "size": "removed by size", "request": "deleted on request",
}

// Label describes the reason and the outcome in words, such as "expired, dead-lettered".
func (r Removed) Label() string {
	label := r.Reason
	if words, ok := reasonLabels[label]; ok {
		label = words
	}
	switch r.Outcome {
	case "":
		return label
	case "dead_lettered":
		return label + ", dead-lettered"
	}
	return label + ", " + r.Outcome
}
