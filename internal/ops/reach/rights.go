package reach

import (
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// The values of apitypes.AccessPath.Grant.
const (
	grantDefaultExchange = defaultExchange
	grantPolicymaker     = access.PolicymakerTag
	grantAdministrator   = access.AdministratorTag
)

// user answers what a user may do directly, by asking the broker. A right counts if the user has it
// from any address.
type user struct {
	*Graph
	// logins has a principal for each address that the user's rules name, and one for all others.
	logins      []access.Principal
	policymaker bool
}

func newUser(g *Graph, name string) *user {
	meta := g.broker.Metadata
	u := &user{Graph: g, logins: []access.Principal{{Name: name}}}
	for _, r := range slices.Concat(meta.RulesOf(name), meta.RulesOf(access.Any)) {
		if who := (access.Principal{Name: name, Host: access.CanonicalHost(r.Host)}); r.Host != access.Any && !slices.Contains(u.logins, who) {
			u.logins = append(u.logins, who)
		}
	}
	stored := meta.User(name)
	u.policymaker = stored != nil && stored.HasTag(access.PolicymakerTag)
	return u
}

func resourceOf(x Object) access.Resource {
	r := access.Resource{Tenant: x.Tenant, Type: access.Topic, Name: x.Name}
	if x.Kind == Exchange {
		r.Type = access.Exchange
		if x.Name == defaultExchange {
			r.Name = ""
		}
	}
	return r
}

func (u *user) may(a access.Action, r access.Resource) bool {
	byKafka := u.withoutRules && r.Type != access.Exchange && (r.Tenant == "" || r.Tenant == metadata.DefaultTenant)
	return slices.ContainsFunc(u.logins, func(who access.Principal) bool {
		return u.broker.Authorize(who, a, r) == nil ||
			byKafka && u.broker.Metadata.AllowsWithoutRules(who, access.Resource{Type: r.Type, Name: r.Name, Naming: r.Naming})
	})
}

func (u *user) administers() bool { return u.may(access.Admin, access.Resource{Type: access.Cluster}) }

// direct returns the user's own right on a topic or exchange, as a value of apitypes.Access.Read.
func (u *user) direct(a access.Action, x Object) string {
	r, meta := resourceOf(x), u.broker.Metadata
	switch {
	case r.Type == access.Exchange && r.Name == "" && a == access.Consume: // nothing can be bound to it
		return apitypes.AccessNone
	case u.may(a, r), u.mayUsePartition(a, x):
		return apitypes.AccessAllowed
	case slices.ContainsFunc(u.logins, func(who access.Principal) bool { return !meta.Denies(who, a, r) }):
		return apitypes.AccessNone
	}
	return apitypes.AccessDenied
}

// mayUsePartition reports whether the user has a right on the Redis key of one of a topic's partitions.
func (u *user) mayUsePartition(a access.Action, x Object) bool {
	t := u.broker.Metadata.TopicOf(x.Tenant, x.Name)
	if x.Kind != Topic || x.Tenant != metadata.DefaultTenant || t == nil || t.Definition != nil {
		return false
	}
	for n := range t.Partitions {
		if u.may(a, access.Resource{Type: access.Topic, Name: fmt.Sprintf("%s:{%d}", x.Name, n), Naming: access.RedisKey}) {
			return true
		}
	}
	return false
}

// admitted reports whether the user can read or write at a topic or exchange without a route, and
// by which grant, if not by its own right.
func (u *user) admitted(a access.Action, x Object) (grant string, ok bool) {
	switch own := u.direct(a, x); {
	case own != apitypes.AccessNone:
		return "", own == apitypes.AccessAllowed
	case a == access.Produce && x.Kind == Topic && u.may(a, access.Resource{Tenant: x.Tenant, Type: access.Exchange}):
		return grantDefaultExchange, true
	case u.policymaker && u.broker.Metadata.MayEnter(u.logins[0].Name, x.Tenant):
		return grantPolicymaker, true
	}
	return "", false
}
