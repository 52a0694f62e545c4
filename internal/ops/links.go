package ops

import (
	"cmp"
	"context"

	"github.com/polylog-mq/polylog/internal/bridge/federation"
	"github.com/polylog-mq/polylog/internal/bridge/link"
	"github.com/polylog-mq/polylog/internal/bridge/shovel"
	"github.com/polylog-mq/polylog/internal/cluster/rpc"
)

// serviceLinks takes a vhost's name or allVhosts.
var serviceLinks = rpc.Service[string, []LinkStatus]{Name: "ops.links", Request: rpc.Text, Answer: rpc.JSON[[]LinkStatus]()}

const allVhosts = ""

// LinkStatus is the state of a shovel, or of one federation link of an upstream. It holds no secrets.
type LinkStatus struct {
	// Component and Name identify the shovel's or the upstream's parameter.
	Component, Vhost, Name string
	// Federated is the local queue or exchange of a federation link, and Queue tells which.
	Federated string
	Queue     bool
	link.Status
	// Moved counts messages since the link was configured, or started at its present node.
	Moved int64
	// Paused is set for a shovel that was told not to run.
	Paused bool
}

// Problem says why the link moves no messages although it should, or returns "".
func (l *LinkStatus) Problem() string {
	switch {
	case l.Paused:
		return ""
	case l.State == link.Blocked:
		return cmp.Or(l.Reason, "its destination has blocked it")
	}
	return l.Failure
}

// ServeLinks lets the other nodes of the cluster see the links that this node runs.
func ServeLinks(n Node) {
	serviceLinks.Handle(n.Calls(), func(vhost string) ([]LinkStatus, bool) { return localLinks(n, vhost), true })
}

// LocalLinks returns the links of all vhosts that this node runs. Only the controller runs any.
func LocalLinks(n Node) []LinkStatus { return localLinks(n, allVhosts) }

func localLinks(n Node, vhost string) (all []LinkStatus) {
	if shovels := n.Shovels(); shovels != nil {
		for _, s := range shovels.Status() {
			if vhost == allVhosts || s.Vhost == vhost {
				all = append(all, LinkStatus{
					Component: shovel.Component,
					Vhost:     s.Vhost,
					Name:      s.Name,
					Status:    s.Status,
					Moved:     int64(s.Moved),
					Paused:    s.Config != nil && s.Config.Paused,
				})
			}
		}
	}
	if links := n.Federation(); links != nil {
		for _, s := range links.Status() {
			if vhost == allVhosts || s.Vhost == vhost {
				all = append(all, LinkStatus{
					Component: federation.Upstream,
					Vhost:     s.Vhost,
					Name:      s.Upstream,
					Federated: s.Name,
					Queue:     s.Queue,
					Status:    s.Status,
					Moved:     int64(s.Moved),
				})
			}
		}
	}
	return all
}

// Links returns the state of the vhost's shovels and federation links, which run at the controller.
// It needs an administrator. The error is Unavailable if the controller cannot be asked.
func (o *Operator) Links(ctx context.Context) ([]LinkStatus, error) {
	if err := o.RequireAdministrator(); err != nil {
		return nil, err
	}
	return askLinks(ctx, o.node, o.Tenant)
}

// AllLinks is Operator.Links for all vhosts, without the permission check.
func AllLinks(ctx context.Context, n Node) ([]LinkStatus, error) { return askLinks(ctx, n, allVhosts) }

func askLinks(ctx context.Context, n Node, vhost string) ([]LinkStatus, error) {
	b := n.Broker()
	controller := b.Metadata.Controller()
	if controller == b.NodeID() {
		return localLinks(n, vhost), nil
	}
	all, err := serviceLinks.Ask(ctx, n.Calls(), controller, vhost)
	if err != nil {
		return nil, Errorf(Unavailable, "the node that runs the links does not answer (%w)", err)
	}
	return all, nil
}
