package upgrade

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

// shareGroups returns the start offset of each share group, and the offsets that a new
// member acquires.
func (n *node) shareGroups() object {
	n.t.Helper()
	all := object{}
	list := kmsg.NewPtrListGroupsRequest()
	list.TypesFilter = []string{"share"}
	for _, g := range ask[*kmsg.ListGroupsResponse](n.kafka, 5, list).Groups {
		describe := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
		describe.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: g.Group}}
		topic := ask[*kmsg.DescribeShareGroupOffsetsResponse](n.kafka, 0, describe).Groups[0].Topics[0]

		fetch := kmsg.NewPtrShareFetchRequest()
		fetch.GroupID, fetch.MemberID = &g.Group, new("AAAAAAAAAAAAAAAAAAAAAQ")
		fetch.MaxWaitMillis, fetch.MinBytes, fetch.MaxBytes, fetch.MaxRecords, fetch.BatchSize = 30_000, 1, 1<<20, 100, 100
		fetch.Topics = []kmsg.ShareFetchRequestTopic{{TopicID: topic.TopicID, Partitions: []kmsg.ShareFetchRequestTopicPartition{{}}}}
		got := ask[*kmsg.ShareFetchResponse](n.kafka, 1, fetch)
		acquired := []int64{}
		for _, t := range got.Topics {
			for _, r := range t.Partitions[0].AcquiredRecords {
				for offset := r.FirstOffset; offset <= r.LastOffset; offset++ {
					acquired = append(acquired, offset)
				}
			}
		}
		all[g.Group] = object{"topic": topic.Topic, "start": topic.Partitions[0].StartOffset, "error": got.ErrorCode, "acquired": acquired}
	}
	return all
}
