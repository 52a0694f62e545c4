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
	// Backlog and DeletedBacklog are as in group.MissedRecords.
	Backlog        int64 `json:"backlog,omitempty"`
	DeletedBacklog int64 `json:"deletedBacklog,omitempty"`
}

// TrackedTopic is a topic to which a group's consumers have come. It then had the given number of Partitions.
// Left is set if they have since moved to other topics.
type TrackedTopic struct {
	Topic      string `json:"topic"`
	Partitions int32  `json:"partitions"`
	Left       bool   `json:"left"`
}

// SetMissedRecords adds the counts to a group in a DescribeGroups response that has GroupDetails.
func SetMissedRecords(tags *kmsg.Tags, all []MissedRecords) { setList(tags, missedTag, all) }

// MissedRecordsIn returns the counts that SetMissedRecords has set, if any.
func MissedRecordsIn(tags *kmsg.Tags) []MissedRecords { return listIn[MissedRecords](tags, missedTag) }

// SetTrackedTopics is like SetMissedRecords, for the group's topics.
func SetTrackedTopics(tags *kmsg.Tags, all []TrackedTopic) { setList(tags, trackedTag, all) }

// TrackedTopicsIn returns the topics that SetTrackedTopics has set, if any.
func TrackedTopicsIn(tags *kmsg.Tags) []TrackedTopic { return listIn[TrackedTopic](tags, trackedTag) }

func setList[T any](tags *kmsg.Tags, tag uint32, all []T) {
	if len(all) > 0 {
		text, _ := json.Marshal(all) // plain structs always encode
		tags.Set(tag, text)
	}
}

func listIn[T any](tags *kmsg.Tags, wanted uint32) (all []T) {
	tags.Each(func(tag uint32, text []byte) {
		if tag == wanted && json.Unmarshal(text, &all) != nil {
			all = nil
		}
	})
	return all
}
