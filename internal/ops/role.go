package ops

import (
	"cmp"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Role is how far a principal may use the console and the API under /v1/. Each role includes the
// lower ones.
type Role uint8

// The roles.
const (
	// NoRole is that of an application, which may use only the messaging protocols.
	NoRole Role = iota
	// Management may operate the objects on which it has rights, in the vhosts that it may enter.
	Management
	// Monitoring may also describe the objects of all vhosts.
	Monitoring
	// Administrator may do everything.
	Administrator
)

// RoleOf returns a principal's current role. It takes no lock.
func RoleOf(b *broker.Broker, who access.Principal) Role {
	if b.Authorize(who, access.Admin, access.Resource{Type: access.Cluster}) == nil {
		return Administrator
	}
	users := b.Metadata.AccessSnapshot()
	switch u := users.User(who.Name); {
	case u == nil || !users.IsCurrent(who):
		return NoRole
	case u.HasTag(access.MonitoringTag):
		return Monitoring
	case u.HasTag("management"), u.HasTag(access.PolicymakerTag):
		return Management
	}
	return NoRole
}

// Enter is NewOperator for a user of the console or the API. It fails with Denied if the principal
// has no role, or no rights in the vhost, and does not reveal to it whether the vhost exists.
func Enter(n Node, who access.Principal, vhost string) (*Operator, error) {
	vhost = cmp.Or(vhost, metadata.DefaultTenant)
	switch d := DirectoryOf(n); {
	case d.RoleOf(who) == NoRole:
		return nil, errNoRole(who)
	case !d.MayEnter(who, vhost):
		return nil, OutsideVhost(who, vhost)
	}
	return NewOperator(n, who, vhost)
}

// OutsideVhost returns the error with which Enter refuses a principal that has no rights in a vhost.
func OutsideVhost(who access.Principal, vhost string) error {
	return Errorf(Denied, "the user %s has no permissions in the vhost %q: ask an administrator to add them", who, vhost)
}

func errNoRole(who access.Principal) error {
	return Errorf(Denied, "user '%s' has none of the tags administrator, monitoring, policymaker and management", who)
}

// RequireMonitoring returns a Denied error unless the principal has at least the role Monitoring.
func (o *Operator) RequireMonitoring() error {
	if RoleOf(o.broker, o.Who) < Monitoring {
		return Errorf(Denied, "user '%s' has neither the tag monitoring nor administrator", o.Who)
	}
	return nil
}
