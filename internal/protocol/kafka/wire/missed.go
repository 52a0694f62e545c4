package wire

import (
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// MissedRecords is the stored count of a group's missed records in one partition. They lie below the offset
// CountedTo.
type MissedRecords struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Count     int64  `json:"count"`
	CountedTo int64  `json:"countedTo"`
}

// SetMissedRecords adds the counts to a group in a DescribeGroups response that has GroupDetails.
func SetMissedRecords(tags *kmsg.Tags, all []MissedRecords) {
	if len(all) > 0 {
		text, _ := json.Marshal(all) // plain structs always encode
		tags.Set(missedTag, text)
	}
}

// MissedRecordsIn returns the counts that SetMissedRecords has set, if any.
func MissedRecordsIn(tags *kmsg.Tags) (all []MissedRecords) {
	tags.Each(func(tag uint32, text []byte) {
		if tag == missedTag && json.Unmarshal(text, &all) != nil {
			all = nil
		}
	})
	return all
}
