package kafka

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// dropRepeats removes duplicate names from requests in which a name of a few bytes asks for the
// description of a whole topic or group. Each object is then described once, so the response is
// no larger than the cluster's metadata; otherwise a request of one megabyte could ask for
// gigabytes. Clients look up results by name, and see no difference.
func dropRepeats(req kmsg.Request) {
	itself := func(name string) string { return name }
	switch r := req.(type) {
	case *kmsg.MetadataRequest:
		r.Topics = distinct(r.Topics, func(t kmsg.MetadataRequestTopic) string {
			if !namedByID(r, &t) {
				return *t.Topic
			}
			return string(t.TopicID[:])
		})
	case *kmsg.DescribeConfigsRequest:
		r.Resources = distinct(r.Resources, func(x kmsg.DescribeConfigsRequestResource) string {
			return fmt.Sprintf("%d %q %q", x.ResourceType, x.ResourceName, x.ConfigNames)
		})
	case *kmsg.OffsetFetchRequest:
		r.Groups = distinct(r.Groups, func(g kmsg.OffsetFetchRequestGroup) string {
			return fmt.Sprintf("%q %t %v", g.Group, g.Topics == nil, g.Topics)
		})
	case *kmsg.DescribeShareGroupOffsetsRequest:
		r.Groups = distinct(r.Groups, func(g kmsg.DescribeShareGroupOffsetsRequestGroup) string {
			return fmt.Sprintf("%q %t %v", g.GroupID, g.Topics == nil, g.Topics)
		})
	case *kmsg.DescribeGroupsRequest:
		r.Groups = distinct(r.Groups, itself)
	case *kmsg.ConsumerGroupDescribeRequest:
		r.Groups = distinct(r.Groups, itself)
	case *kmsg.ShareGroupDescribeRequest:
		r.GroupIDs = distinct(r.GroupIDs, itself)
	case *kmsg.DescribeTransactionsRequest:
		r.TransactionalIDs = distinct(r.TransactionalIDs, itself)
	}
}

// distinct keeps, in place, the first element with each key.
func distinct[T any](list []T, key func(T) string) []T {
	if len(list) < 2 {
		return list
	}
	seen := map[string]bool{}
	return slices.DeleteFunc(list, func(x T) bool {
		k := key(x)
		repeated := seen[k]
		seen[k] = true
		return repeated
	})
}
