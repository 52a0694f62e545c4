package apitypes

import (
	"fmt"
	"time"
)

// Clock describes the cluster's time, as the answering node sees it.
type Clock struct {
	Time    time.Time    `json:"time" yaml:"time" doc:"Cluster time: that of a majority of the nodes."`
	Status  string       `json:"status" yaml:"status" doc:"The status of the health check clock."`
	Message string       `json:"message" yaml:"message"`
	Nodes   []ClockError `json:"nodes" yaml:"nodes" doc:"The nodes whose clocks differ from cluster time by more than 5 s."`
	Shards  []ClockError `json:"shards" yaml:"shards" doc:"The shards whose log time is more than a minute ahead, so that nothing expires in them."`
}

// ClockError says how far the time of a node or a shard is off.
type ClockError struct {
	ID      uint64 `json:"id" yaml:"id"`
	AheadMs int64  `json:"aheadMs" yaml:"aheadMs" doc:"Negative if the time is behind."`
}

// Text returns the error for people, such as "50m0s ahead".
func (e ClockError) Text() string {
	d := time.Duration(e.AheadMs) * time.Millisecond
	if d < 0 {
		return ClockSpan(d.Abs()) + " behind"
	}
	return ClockSpan(d) + " ahead"
}

// ClockSpan formats a difference between clocks, which may be seconds or years.
func ClockSpan(d time.Duration) string {
	const day = 24 * time.Hour
	if d >= 3*day {
		return fmt.Sprintf("%d days", d.Round(day)/day)
	}
	return d.Round(time.Second).String()
}
