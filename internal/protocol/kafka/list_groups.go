package kafka

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/group"
)

// ListGroups, key 16, versions 0-5.
//
// Lists the groups that this node coordinates, filtered by state (version 4) and type
// (version 5). A caller that may not describe the cluster sees only the groups it may
// describe.

func listGroups(c *call, req *kmsg.ListGroupsRequest) {
	c.server.opts.Broker.Groups.ListGroups(func(found []group.Summary, err error) {
		go c.listedGroups(req, found, err) // may be slow; do not block the shard's loop
	})
}

// listedGroups answers with those groups that were asked for, ordered by name.
func (c *call) listedGroups(req *kmsg.ListGroupsRequest, found []group.Summary, err error) {
	resp := kmsg.NewPtrListGroupsResponse()
	resp.ErrorCode = c.listingCode(err)
	everything := c.may(access.Describe, access.Cluster, "")
	slices.SortFunc(found, func(a, b group.Summary) int { return strings.Compare(a.Group, b.Group) })
	for _, s := range found {
		if !among(req.StatesFilter, s.Phase.String()) || !among(req.TypesFilter, s.Type.String()) ||
			!c.may(access.Describe, access.Group, s.Group) && !everything {
			continue
		}
		g := kmsg.NewListGroupsResponseGroup()
		g.Group, g.ProtocolType, g.GroupState, g.GroupType = s.Group, s.ProtocolType, s.Phase.String(), s.Type.String()
		resp.Groups = append(resp.Groups, g)
	}
	c.reply(resp)
}

// listingCode is coordinatorCode for a list that the client merges from all nodes. The merged list would
// silently lack the entries of a shard without a leader, so every node then reports an error.
func (c *call) listingCode(err error) int16 {
	if err == nil && c.server.opts.Broker.LacksCoordinator() {
		return errCoordinatorNotAvailable
	}
	return coordinatorCode(err)
}

// among reports whether a value matches a filter; an empty filter matches all.
func among(filter []string, value string) bool {
	return len(filter) == 0 || slices.ContainsFunc(filter, func(f string) bool { return strings.EqualFold(f, value) })
}
