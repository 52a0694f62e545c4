package ops

import (
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// DefaultVhost is the vhost that always exists, and the only one that Kafka clients see.
const DefaultVhost = metadata.DefaultTenant

// Directory answers a front end's questions about users and vhosts while a request has no Operator: during
// a login, and outside the vhosts that the user may enter. It takes no lock, and is safe for concurrent use.
type Directory struct{ broker *broker.Broker }

// DirectoryOf returns the Directory of a node that is serving.
func DirectoryOf(n Node) *Directory { return &Directory{n.Broker()} }

// User returns a user's current definition, or nil.
func (d *Directory) User(name string) *access.User { return d.broker.Metadata.User(name) }

// LoggedIn returns the principal of a client that has proved to be the named user.
func (d *Directory) LoggedIn(client access.Principal, name string) access.Principal {
	return d.broker.Metadata.AccessSnapshot().LoggedIn(client, name)
}

// IsCurrent reports whether a principal's login is still valid.
func (d *Directory) IsCurrent(who access.Principal) bool {
	return d.broker.Metadata.AccessSnapshot().IsCurrent(who)
}

// RoleOf returns a principal's current role.
func (d *Directory) RoleOf(who access.Principal) Role { return RoleOf(d.broker, who) }

// VhostsOf returns the vhosts to which Enter admits a principal.
func (d *Directory) VhostsOf(who access.Principal) (all []string) {
	for name := range d.broker.Metadata.Tenants() {
		if d.MayEnter(who, name) {
			all = append(all, name)
		}
	}
	return all
}

// MayEnter reports whether Enter admits a principal to a vhost, if that exists.
func (d *Directory) MayEnter(who access.Principal, vhost string) bool {
	role := d.RoleOf(who)
	return role >= Monitoring || role == Management && d.broker.Metadata.MayEnter(who.Name, vhost)
}

// MayCreate reports whether a user's rules or permissions may let it create objects in a vhost, under some name.
func (d *Directory) MayCreate(user, vhost string) bool {
	meta := d.broker.Metadata
	if len(meta.RulesOf(user))+len(meta.RulesOf(access.Any)) > 0 {
		return true
	}
	u := meta.User(user)
	if u == nil {
		return false
	}
	p := u.Permission(shard.TenantKey(vhost))
	return p != nil && p.Configure.String() != "" && p.Configure.String() != "^$"
}
