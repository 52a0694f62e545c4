package accesscontrol

import (
	"context"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/reach"
	"github.com/polylog-mq/polylog/internal/state/access"
)

const (
	// maxDenialChecks bounds the pairs of a user and an object that CheckDenials examines.
	maxDenialChecks = 1000
	// maxDenialFindings bounds the pairs that it returns.
	maxDenialFindings = 20
)

// CheckAccess returns how a user reaches the messages of a topic, queue or stream, or else of an
// exchange. One of the two names must be "", and the object need not exist. It needs an administrator.
func (o *Operator) CheckAccess(ctx context.Context, user, topic, exchange string) (apitypes.Access, error) {
	if err := o.RequireAdministrator(); err != nil {
		return apitypes.Access{}, err
	}
	switch meta := o.broker.Metadata; {
	case (topic == "") == (exchange == ""):
		return apitypes.Access{}, ops.Errorf(ops.Invalid, "name either a topic or an exchange")
	case user == access.Any:
		return apitypes.Access{}, ops.Errorf(ops.Invalid, "name one user")
	case user == "" || meta.User(user) == nil && len(meta.RulesOf(user)) == 0: // rules suffice for a token or a certificate
		return apitypes.Access{}, ops.Errorf(ops.NotFound, "no such user: '%s'", user)
	}
	g, err := reach.Build(ctx, o.node)
	if err != nil {
		return apitypes.Access{}, err
	}
	if topic != "" {
		return g.Check(user, g.Named(reach.Topic, o.Tenant, topic)), nil
	}
	return g.Check(user, g.Named(reach.Exchange, o.Tenant, exchange)), nil
}

// CheckDenials returns the paths on which users still read or write what the deny rules in a list
// take from them. The rules must be stored already. A rule for all users is not checked for
// administrators. It needs an administrator.
func (o *Operator) CheckDenials(ctx context.Context, list []apitypes.Rule) (apitypes.Findings, error) {
	result := apitypes.Findings{Found: []apitypes.Access{}}
	if err := o.RequireAdministrator(); err != nil {
		return result, err
	}
	rules, err := readRules(list)
	if err != nil {
		return result, err
	}
	g, err := reach.Build(ctx, o.node)
	if err != nil {
		return result, err
	}
	var denied []deniedAccess
	denied, result.Incomplete = o.deniedBy(g, rules)
	for _, d := range denied {
		if err := ctx.Err(); err != nil {
			return result, err
		}
		found := g.Check(d.user, d.object)
		found.Paths = slices.DeleteFunc(found.Paths, func(p apitypes.AccessPath) bool {
			return p.Access == reach.Read && !d.read || p.Access == reach.Write && !d.write
		})
		if len(found.Paths) == 0 {
			continue
		}
		if len(result.Found) == maxDenialFindings {
			result.Incomplete = true
			break
		}
		result.Found = append(result.Found, found)
	}
	return result, nil
}

// deniedAccess is what deny rules take from one user at one object.
type deniedAccess struct {
	user        string
	object      reach.Object
	read, write bool
}

// deniedBy returns up to maxDenialChecks pairs that rules cover, and whether there are more.
func (o *Operator) deniedBy(g *reach.Graph, rules []access.Rule) (all []deniedAccess, more bool) {
	index := map[deniedAccess]int{}
	for _, r := range rules {
		read, write := r.Operation == access.OpAll || r.Operation == access.OpRead, r.Operation == access.OpAll || r.Operation == access.OpWrite
		if !r.Deny || !read && !write {
			continue
		}
		users := o.usersOf(r)
		for _, x := range o.objectsOf(g, r) {
			for _, user := range users {
				pair := deniedAccess{user: user, object: x}
				if _, ok := index[pair]; !ok {
					if len(all) == maxDenialChecks {
						return all, true
					}
					index[pair], all = len(all), append(all, pair)
				}
				d := &all[index[pair]]
				d.read, d.write = d.read || read, d.write || write
			}
		}
	}
	return all, false
}

func (o *Operator) usersOf(r access.Rule) (names []string) {
	if r.Principal != access.Any {
		return []string{r.Principal}
	}
	for _, u := range o.broker.Metadata.AccessSnapshot().Users() {
		if !u.HasTag(access.AdministratorTag) {
			names = append(names, u.Name)
		}
	}
	return names
}

// objectsOf returns the objects that a deny rule covers. For a topic rule these include SNS topics.
func (o *Operator) objectsOf(g *reach.Graph, r access.Rule) (all []reach.Object) {
	kind, ok := map[access.Type]string{access.Topic: reach.Topic, access.Exchange: reach.Exchange}[r.Type]
	if !ok {
		return nil
	}
	if r.Matching == access.Literal && r.Name != access.Any { // a route can name an object that does not exist
		all = append(all, g.Named(kind, metadata.DefaultTenant, r.Name))
	}
	for _, x := range g.Objects(metadata.DefaultTenant) {
		covered := x.Kind == kind && r.Covers(x.Name)
		if x.Kind == reach.Exchange && kind == reach.Topic && r.Covers(x.Name) {
			covered = o.broker.Metadata.Frozen().Restricts(x.Tenant, x.Name)
		} else if t := o.broker.Metadata.TopicOf(x.Tenant, x.Name); !covered && x.Kind == reach.Topic && kind == reach.Topic && t != nil {
			alias := ops.KafkaNameOf(o.broker, t)
			covered = alias != "" && r.Covers(alias)
		}
		if covered {
			all = append(all, x)
		}
	}
	return all
}
