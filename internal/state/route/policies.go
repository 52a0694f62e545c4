package route

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/lib/immutable"
	"github.com/polylog-mq/polylog/internal/lib/page"
)

// Policy matching. A cluster may have a thousand policies and hundreds of thousands of
// queues and exchanges, so a policy change re-evaluates only the names that it can
// affect. State updates exchanges at once, and returns a QueueScope for the caller to
// update queues.

// policyList identifies a tenant's operator policies or user policies. At most one of
// each list applies to a queue or exchange.
type policyList struct {
	operator bool
	tenant   string
}

func (p *Policy) list() policyList { return policyList{p.Operator, p.Tenant} }

// rank orders a policyList by priority, highest first, then by name. The first matching policy
// applies.
func (p *Policy) rank(o *Policy) int {
	return cmp.Or(cmp.Compare(o.Priority, p.Priority), cmp.Compare(p.Name, o.Name))
}

// setPolicy replaces a policy with a new one that has the same key. The first argument is nil
// for a creation, and the second is nil for a deletion. It always creates a new snapshot, to notify
// watchers of queue policies.
func (s *State) setPolicy(old, next *Policy) {
	if old != nil {
		l := old.list()
		i, _ := slices.BinarySearchFunc(s.ranked[l], old, (*Policy).rank)
		s.ranked[l] = slices.Delete(s.ranked[l], i, i+1)
		if len(s.ranked[l]) == 0 {
			delete(s.ranked, l)
		}
		delete(s.policies, old.key())
	}
	if next != nil {
		l := next.list()
		i, _ := slices.BinarySearchFunc(s.ranked[l], next, (*Policy).rank)
		s.ranked[l] = slices.Insert(s.ranked[l], i, next)
		s.policies[next.key()] = next
	}
	changed := *s.snapshot
	changed.targetPolicies = slices.DeleteFunc(slices.Clone(changed.targetPolicies), func(p *Policy) bool { return p == old })
	if next != nil && next.Tenant == "" && (next.Target(true) != "" || next.Target(false) != "") {
		changed.targetPolicies = append(changed.targetPolicies, next)
	}
	s.show(&changed)
}

// Policies returns a tenant's operator policies or user policies, sorted by name.
func (s *State) Policies(tenant string, operator bool) []*Policy {
	list := slices.Clone(s.ranked[policyList{operator, tenant}])
	slices.SortFunc(list, func(a, b *Policy) int { return cmp.Compare(a.Name, b.Name) })
	return list
}

// firstThat returns the first policy of a ranked list that applies, nil if there is
// none.
func firstThat(ranked []*Policy, name, kind string) *Policy {
	for _, p := range ranked {
		if p.applies(name, kind) {
			return p
		}
	}
	return nil
}

// queueKind returns what policies call the type of a queue.
func (s *State) queueKind(tenant string, q *Queue) string {
	switch {
	case q.IsStream():
		return ToStreams
	case s.IsQuorum(tenant, q):
		return ToQuorum
	}
	return ToClassic
}

// IsQuorum reports whether a queue of a tenant is a quorum queue.
func (s *State) IsQuorum(tenant string, q *Queue) bool {
	t := s.tenants[tenant]
	return t != nil && q.Type(t.Info.QueueType) == typeQuorum
}

// QueuePolicies returns the policy and the operator's policy that apply to a
// queue, nil for none.
func (s *State) QueuePolicies(tenant, name string, q *Queue) (user, operator *Policy) {
	users, operators := s.ranked[policyList{false, tenant}], s.ranked[policyList{true, tenant}]
	if len(users)+len(operators) == 0 {
		return nil, nil
	}
	kind := s.queueKind(tenant, q)
	return firstThat(users, name, kind), firstThat(operators, name, kind)
}

// QueuePolicyExcept returns the policy that would apply to a queue without the ignored ones, nil for none.
func (s *State) QueuePolicyExcept(tenant, name string, q *Queue, ignored func(*Policy) bool) *Policy {
	return firstThat(slices.DeleteFunc(slices.Clone(s.ranked[policyList{false, tenant}]), ignored), name, s.queueKind(tenant, q))
}

// HasAuthoredPolicy reports whether a policy of the default tenant has an author.
func (s *State) HasAuthoredPolicy() bool {
	return slices.ContainsFunc(s.ranked[policyList{}], func(p *Policy) bool { return p.Author != "" })
}

// QueueScope selects a tenant's queues whose policy a command may have changed.
type QueueScope struct {
	tenant string
	prefix string // of the names
	// changed holds the old and the new version of the policy. If the list is empty, all of the
	// tenant's queues are selected.
	changed []*Policy
}

// PrefixScope selects the default tenant's queues whose names have a prefix.
func PrefixScope(prefix string) *QueueScope { return &QueueScope{prefix: prefix} }

// InScope reports whether a queue is in a scope, with at most two pattern matches.
func (s *State) InScope(scope *QueueScope, tenant, name string, q *Queue) bool {
	if scope.tenant != tenant || !strings.HasPrefix(name, scope.prefix) {
		return false
	}
	return len(scope.changed) == 0 || firstThat(scope.changed, name, s.queueKind(tenant, q)) != nil
}

// MatchesPerQueue returns the most patterns that QueuePolicies evaluates for one queue of the
// tenant.
func (s *State) MatchesPerQueue(tenant string) int {
	return len(s.ranked[policyList{false, tenant}]) + len(s.ranked[policyList{true, tenant}])
}

func (s *State) putPolicy(cmd *PutPolicy) (Result, error) {
	p := cmd.Policy
	if s.tenants[p.Tenant] == nil {
		return Result{}, fmt.Errorf("%w: '%s'", ErrUnknownTenant, p.Tenant)
	}
	if err := p.interpret(); err != nil {
		return Result{}, err
	}
	old := s.policies[p.key()]
	switch {
	case old == nil && len(s.policies) >= MaxPolicies:
		return Result{}, fmt.Errorf("%w: a cluster has at most %d policies", ErrTooMany, MaxPolicies)
	case old != nil && old.equal(&p):
		return Result{}, nil
	}
	return Result{Created: old == nil, Queues: s.changePolicy(old, &p)}, nil
}

func (s *State) deletePolicy(cmd *DeletePolicy) (Result, error) {
	old := s.policies[policyKey{cmd.Operator, cmd.Tenant, cmd.Name}]
	if old == nil {
		return Result{}, refuse(ErrUnknownPolicy, "policy '%s' not found", cmd.Name)
	}
	return Result{Queues: s.changePolicy(old, nil)}, nil
}

// changePolicy replaces a policy as setPolicy does, and updates the exchanges' policies.
func (s *State) changePolicy(old, next *Policy) *QueueScope {
	scope := &QueueScope{}
	for _, p := range [...]*Policy{old, next} {
		if p != nil {
			page.Touch(s.pages, policyPage(p.key()))
			scope.tenant, scope.changed = p.Tenant, append(scope.changed, p)
		}
	}
	s.setPolicy(old, next)
	if scope.changed[0].Operator { // operator policies do not apply to exchanges
		return scope
	}
	for _, t := range immutable.All(s.snapshot.tenant(scope.tenant).byName) {
		x := t.exchange
		switch applies := next != nil && next.applies(x.Name, ToExchanges); {
		case applies && (x.Policy == nil || next.rank(x.Policy) <= 0):
			s.reassignPolicy(t, next)
		case old != nil && x.Policy == old: // higher-ranked policies are known not to match
			ranked := s.ranked[old.list()]
			i, _ := slices.BinarySearchFunc(ranked, old, (*Policy).rank)
			s.reassignPolicy(t, firstThat(ranked[i:], x.Name, ToExchanges))
		}
	}
	return scope
}

// dropPolicies deletes all policies of a tenant.
func (s *State) dropPolicies(tenant string) {
	for _, operator := range [...]bool{false, true} {
		for _, p := range s.Policies(tenant, operator) {
			page.Touch(s.pages, policyPage(p.key()))
			s.setPolicy(p, nil)
		}
	}
}

// reassignPolicy gives an exchange another policy.
func (s *State) reassignPolicy(t *table, p *Policy) {
	x, next := *t.exchange, *t
	x.usePolicy(p)
	next.exchange = &x
	s.exchanges[x.ID] = &x
	s.show(s.snapshot.with(&next))
}

// assignPolicy gives a new exchange its policy.
func (s *State) assignPolicy(x *Exchange) {
	x.usePolicy(firstThat(s.ranked[policyList{false, x.Tenant}], x.Name, ToExchanges))
}

// usePolicy sets the policy, and takes the alternate exchange from the arguments or else from
// the policy. An author may be denied the messages of a federation link, so its policy gives a link's exchange none.
func (x *Exchange) usePolicy(p *Policy) {
	x.Policy = p
	v, ok := x.Arguments.Lookup("alternate-exchange")
	if !ok && p != nil && (p.Author == "" || x.Kind != Federation) {
		v, ok = p.Definition.Lookup("alternate-exchange")
	}
	x.Alternate, x.HasAlternate = "", ok
	if ok {
		x.Alternate, _ = v.Text()
	}
}
