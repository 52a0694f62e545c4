package ops

import (
	"context"
	"encoding/json"

	"github.com/polylog-mq/polylog/internal/bridge/federation"
	"github.com/polylog-mq/polylog/internal/bridge/link"
	"github.com/polylog-mq/polylog/internal/bridge/shovel"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// serviceLinks takes a vhost's name, and answers with its []LinkStatus as JSON.
const serviceLinks = "ops.links"

// LinkStatus is the state of a shovel, or of one federation link of an upstream. It holds no secrets.
type LinkStatus struct {
	// Component and Name identify the shovel's or the upstream's parameter.
	Component, Name string
	// Federated is the local queue or exchange of a federation link, and Queue tells which.
	Federated string
	Queue     bool
	link.Status
	// Moved counts messages since the link was configured, or started at its present node.
	Moved int64
}

// ServeLinks lets the other nodes of the cluster see the links that this node runs.
func ServeLinks(n Node) {
	n.Calls().Handle(serviceLinks, func(vhost []byte) []byte {
		text, _ := json.Marshal(localLinks(n, string(vhost))) // plain structs always encode
		return text
	})
}

func localLinks(n Node, vhost string) (all []LinkStatus) {
	if shovels := n.Shovels(); shovels != nil {
		for _, s := range shovels.Status() {
			if s.Vhost == vhost {
				all = append(all, LinkStatus{Component: shovel.Component, Name: s.Name, Status: s.Status, Moved: int64(s.Moved)})
			}
		}
	}
	if links := n.Federation(); links != nil {
		for _, s := range links.Status() {
			if s.Vhost == vhost {
				all = append(all, LinkStatus{federation.Upstream, s.Upstream, s.Name, s.Queue, s.Status, int64(s.Moved)})
			}
		}
	}
	return all
}

// Links returns the state of the vhost's shovels and federation links, which run at the controller.
// It needs an administrator. The error is Unavailable if the controller cannot be asked.
func (o *Operator) Links(ctx context.Context) (all []LinkStatus, _ error) {
	if err := o.RequireAdministrator(); err != nil {
		return nil, err
	}
	switch controller := o.broker.Metadata.Controller(); {
	case controller == o.broker.NodeID():
		return localLinks(o.node, o.Tenant), nil
	case o.broker.FeatureLevel() < member.Level3:
		return nil, Errorf(Unavailable, "until the upgrade is finished, only node %d shows the state of links", controller)
	case json.Unmarshal(o.node.Calls().Ask(ctx, controller, serviceLinks, []byte(o.Tenant)), &all) != nil:
		return nil, Errorf(Unavailable, "the node that runs the links does not answer")
	}
	return all, nil
}
