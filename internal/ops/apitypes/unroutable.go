package apitypes

import (
	"fmt"
	"strings"
)

// Unroutable counts the messages of an exchange or SNS topic that no queue has received.
type Unroutable struct {
	Dropped     int64  `json:"dropped" yaml:"dropped" doc:"They matched no binding, and the publisher was not told."`
	Returned    int64  `json:"returned" yaml:"returned" doc:"They were mandatory, and went back to the publisher."`
	Filtered    int64  `json:"filtered" yaml:"filtered" doc:"The filter policies of all subscriptions have rejected them."`
	Undelivered int64  `json:"undelivered" yaml:"undelivered" doc:"They matched an SNS subscription whose queue is missing. Other queues may have them."`
	Last        int64  `json:"last" yaml:"last" doc:"When the latest was published, in ms since the Unix epoch."`
	LastKey     string `json:"lastKey,omitempty" yaml:"lastKey,omitempty" doc:"Its routing key. It needs read on the exchange."`
}

// Total returns the sum of the counts, 0 for nil.
func (u *Unroutable) Total() int64 {
	if u == nil {
		return 0
	}
	return u.Dropped + u.Returned + u.Filtered + u.Undelivered
}

// String lists the counts that are not 0, such as "3 dropped, 1 returned".
func (u *Unroutable) String() string {
	var parts []string
	for i, n := range [...]int64{u.Dropped, u.Returned, u.Filtered, u.Undelivered} {
		if n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", n, [...]string{"dropped", "returned", "filtered out", "meant for a missing queue"}[i]))
		}
	}
	return strings.Join(parts, ", ")
}
