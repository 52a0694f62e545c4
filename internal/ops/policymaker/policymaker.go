// Package policymaker authorizes the definitions that act with the server's rights: policies, shovels, and
// federation's upstreams and upstream sets.
//
// The tag policymaker reaches every object of a vhost, except those that the user is denied. A URI without a login of
// its own needs the user's own rights. Administrators are exempt, since they can give themselves any right. The caller
// checks the tag, and validates a definition before it asks.
package policymaker

import (
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// User is a policymaker or an administrator. Its methods that return an error return why the user is refused. Those that
// read policies block until the metadata group's loop answers. It is safe for concurrent use.
type User struct {
	Broker        *broker.Broker
	Who           access.Principal
	Administrator bool
}

// denials returns the user's deny rules for queues and exchanges.
func (u *User) denials(vhost string) []access.Rule {
	return u.Broker.Metadata.AccessSnapshot().Denials(u.Who, shard.TenantKey(vhost), access.Topic, access.Exchange)
}

// policies returns a vhost's policies, without operator policies.
func (u *User) policies(vhost string) []*metadata.Policy {
	answer := make(chan []*metadata.Policy, 1)
	u.Broker.Metadata.Policies(vhost, false, func(all []*metadata.Policy) { answer <- all })
	return <-answer
}
