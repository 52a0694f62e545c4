package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/state/access"
)

// DescribeCluster, key 60, versions 0-2.
//
// Returns the cluster's live nodes, id and controller, and the authorized operations if the
// caller may describe the cluster. There are no separate controllers, so a request for
// their endpoints (version 1) fails with MISMATCHED_ENDPOINT_TYPE, as on a Kafka
// broker.

// brokerEndpoints is the type of endpoint that a broker lists.
const brokerEndpoints = 1

func describeCluster(c *call, req *kmsg.DescribeClusterRequest) {
	resp := kmsg.NewPtrDescribeClusterResponse()
	resp.EndpointType = brokerEndpoints
	b := c.server.opts.Broker
	switch {
	case req.Version >= 1 && req.EndpointType != brokerEndpoints:
		resp.ErrorCode = errMismatchedEndpointType
		resp.EndpointType = req.EndpointType
	default:
		resp.ClusterID = clusterID(b.ClusterID())
		resp.ControllerID = c.controller()
		for _, e := range c.endpoints() {
			n := kmsg.NewDescribeClusterResponseBroker()
			n.NodeID, n.Host, n.Port = e.Node, e.Host, e.Port
			if e.Rack != "" {
				n.Rack = &e.Rack
			}
			resp.Brokers = append(resp.Brokers, n)
		}
		if allowed := c.may(access.Describe, access.Cluster, ""); allowed && req.IncludeClusterAuthorizedOperations {
			resp.ClusterAuthorizedOperations = c.authorizedOperations(access.Cluster, "")
		}
	}
	c.reply(resp)
}
