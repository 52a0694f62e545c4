package wire

import (
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// groupDetailsTag is Polylog's own tagged field (KIP-482) in DescribeGroups, far above the
// numbers that Kafka assigns. A response has the field only if the request did.
const groupDetailsTag = 20_556

// GroupDetails holds Polylog's information about a group beyond Kafka's fields.
type GroupDetails struct {
	Type string `json:"type"`
	// Epoch is the generation of a classic group.
	Epoch int32 `json:"epoch"`
	// Reason is one word for why the last rebalance began, Cause a sentence, and At its time
	// in ms since 1970. Cause is empty if that is not known.
	Reason string `json:"reason"`
	Cause  string `json:"cause"`
	At     int64  `json:"at"`
}

// AddTo adds the details to tagged fields. A client requests details by sending an empty
// GroupDetails.
func (d *GroupDetails) AddTo(tags *kmsg.Tags) {
	if b, err := json.Marshal(d); err == nil {
		tags.Set(groupDetailsTag, b)
	}
}

// GroupDetailsIn returns the details among tagged fields, if there are any.
func GroupDetailsIn(tags *kmsg.Tags) (d GroupDetails, ok bool) {
	tags.Each(func(tag uint32, b []byte) {
		ok = ok || tag == groupDetailsTag && json.Unmarshal(b, &d) == nil
	})
	return d, ok
}
