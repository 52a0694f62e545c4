package metadata

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// Policy supplies settings for matching queues and exchanges; see route.Policy. The
// default Tenant is "".
type Policy = route.Policy

// PutPolicy creates or replaces a policy. It applies to exchanges by the time done is called,
// and to queues soon after. Errors: ErrUnknownTenant, ErrInvalidName, ErrInvalidArgument,
// ErrPolicy.
func (x *Metadata) PutPolicy(client shard.Client, p *Policy, done func(created bool, err error)) {
	if err := CheckPolicyRanges(p); err != nil {
		done(false, err)
		return
	}
	cmd := &route.PutPolicy{Policy: *p}
	cmd.Tenant = shard.TenantKey(p.Tenant)
	x.machine.proposeRoute(client, cmd, func(r routeResult, err error) { done(r.Created, err) })
}

// DeletePolicy deletes a policy. ErrUnknownPolicy.
func (x *Metadata) DeletePolicy(client shard.Client, tenant, name string, operator bool, done func(err error)) {
	cmd := &route.DeletePolicy{Tenant: shard.TenantKey(tenant), Name: name, Operator: operator}
	x.machine.proposeRoute(client, cmd, func(_ routeResult, err error) { done(err) })
}

// Policies calls done with a tenant's operator policies or its regular policies, sorted by
// name.
func (x *Metadata) Policies(tenant string, operator bool, done func([]*Policy)) {
	x.machine.Post(func() { done(x.machine.routes.Policies(shard.TenantKey(tenant), operator)) })
}

// PoliciesOf passes done, for each of the given topics, the policy and the operator's
// policy that apply to it, nil for none.
func (x *Metadata) PoliciesOf(topics []*shard.Topic, done func(user, operator []*Policy)) {
	x.machine.Post(func() {
		user, operator := make([]*Policy, len(topics)), make([]*Policy, len(topics))
		for i, t := range topics {
			if d := t.Definition; d != nil {
				user[i], operator[i] = x.machine.queuePolicies(shard.TenantKey(t.Tenant), t.Name, d)
			}
		}
		done(user, operator)
	})
}

const (
	// matchBatch bounds the pattern matches before the loop yields: about 2 ms. Each topic
	// visited counts as one more match.
	matchBatch = 1 << 12
	// settingsCost is the cost of comparing a queue's settings, counted in matches.
	settingsCost = 16
)

// policyPass compares queues and topics with the policies, in the order of their
// ids and a few at a time.
type policyPass struct {
	// scopes are the scopes of the current pass; the field next holds those of the following
	// pass. A nil scope means all queues and topics.
	scopes, next []*route.QueueScope
	running      bool
	last         topic.ID // the last topic checked
	changes      int      // counts policy changes
}

// startPolicyPass reconciles the queues and topic lease sets in a scope (nil: all) with
// the policies. Each change is a separate command; the next leader redoes any that
// fail.
func (m *machine) startPolicyPass(scope *route.QueueScope) {
	p := &m.policyPass
	p.changes++
	p.next = append(p.next, scope)
	if !p.running {
		p.running = true
		m.Post(m.continuePass)
	}
}

// continuePass continues the current pass, or begins the next one.
func (m *machine) continuePass() {
	p := &m.policyPass
	if len(p.scopes) == 0 {
		p.running = len(p.next) > 0
		if !p.running {
			return
		}
		p.scopes, p.next, p.last = p.next, nil, 0
		if slices.Contains(p.scopes, nil) {
			p.scopes = []*route.QueueScope{nil}
		}
	}
	for left := matchBatch; left > 0; {
		t := m.catalog.Next(p.last)
		if t == nil {
			p.scopes = nil
			break
		}
		p.last = t.ID
		left -= 1 + len(p.scopes)
		if slices.ContainsFunc(p.scopes, func(s *route.QueueScope) bool {
			return s == nil || m.routes.InScope(s, t.Tenant, t.Name, DefinitionOf(t))
		}) {
			left -= settingsCost + m.routes.MatchesPerQueue(t.Tenant)
			m.reconcileTopic(t)
			m.reconcileQueue(t)
			if m.Leads() {
				left -= settingsCost + m.routes.MatchesPerQueue(t.Tenant)
				m.logIgnoredOfTopic(t)
			}
		}
	}
	m.Post(m.continuePass)
}

// reconcileQueue reconciles one queue with the policies, if this node leads.
func (m *machine) reconcileQueue(t *topic.Topic) {
	if t.Attributes == nil || !m.Leads() {
		return
	}
	q := DefinitionOf(t)
	if t.Lease == nil {
		m.reconcileStream(t, q)
		return
	}
	if len(q.Settings) == 0 {
		return
	}
	declared, err := shard.DeclaredSettings(q)
	if err != nil {
		return // unknown encoding: the queue keeps its settings
	}
	settings := m.withPolicies(t.Tenant, t.Name, q, declared)
	if encoded := settings.AppendTo(nil); !bytes.Equal(encoded, t.Lease) {
		cmd := &topic.AlterQueue{UUID: t.UUID, Lease: encoded}
		m.ProposeOwn(shard.KindCatalog, cmd.AppendTo(nil), func(any, error) {})
	}
}

// withPolicies returns a queue's declared settings merged with its policies. If the result is
// invalid, the policies have no effect; policyWarnings reports that. Applying their valid keys would
// let an upgrade start to expire or drop messages.
func (m *machine) withPolicies(tenant, name string, q *route.Queue, declared *lease.Settings) *lease.Settings {
	if s := m.mergePolicies(tenant, name, q, declared); s.Check() == nil {
		return s
	}
	return declared
}

func (m *machine) mergePolicies(tenant, name string, q *route.Queue, declared *lease.Settings) *lease.Settings {
	s := *declared
	user, operator := m.queuePolicies(tenant, name, q)
	if user != nil && s.Retry.Cap > 0 { // only a queue's arguments declare a cap
		if _, ok := user.Definition.Lookup("retry-first-ms"); ok {
			s.Retry = lease.Retry{} // their cap and factor must not change the policy's backoff
		}
	}
	quorum := m.routes.IsQuorum(tenant, q)
	_, overflowDeclared := q.Arguments.Lookup("x-overflow")
	for _, p := range [...]*Policy{user, operator} {
		if p != nil {
			mergePolicy(&s, p.Definition, quorum, overflowDeclared)
		}
	}
	s.AtLeastOnce = user != nil && user.Definition.Text("dead-letter-strategy") == "at-least-once" &&
		m.members.Snapshot().Has(member.DeadLetterStrategy)
	return &s
}

// mergePolicy merges a policy into settings as RabbitMQ does. The lower of two limits wins;
// otherwise declared values win, except for a quorum queue's overflow. The policy's delivery
// limit applies only to quorum queues. Otherwise a catch-all policy would make classic queues
// drop messages that RabbitMQ keeps.
func mergePolicy(s *lease.Settings, policy route.Table, quorum, overflowDeclared bool) {
	for key, v := range policy.All() {
		mergeKey(s, string(key), v, quorum, overflowDeclared)
	}
}

// mergeKey is mergePolicy for one key.
func mergeKey(s *lease.Settings, key string, v route.Value, quorum, overflowDeclared bool) {
	n, _ := v.Integer()
	text, _ := v.Text()
	switch key {
	case "message-ttl":
		lowerLimit(&s.MessageTTL, -1, n)
	case "expires":
		lowerLimit(&s.Expires, 0, n)
	case "max-length":
		lowerLimit(&s.MaxLength, -1, n)
	case "max-length-bytes":
		lowerLimit(&s.MaxBytes, -1, n)
	case "delivery-limit":
		if quorum {
			lowerLimit(&s.DeliveryLimit, -1, clampInt32(max(n, -1)))
		}
	case "consumer-timeout":
		lowerLimit(&s.ConsumerTimeout, 0, lease.Timeout(n))
	case "rate-limit":
		lowerLimit(&s.RateLimit, 0, clampInt32(n))
	case "in-flight-limit":
		lowerLimit(&s.InFlightLimit, 0, clampInt32(n))
	case "overflow":
		if quorum || !overflowDeclared {
			s.Overflow = lease.DropHead + lease.Overflow(slices.Index(overflows, text))
		}
	case "dead-letter-exchange":
		if !s.DeadLetter {
			s.DeadLetter, s.KeepKeys, s.DeadLetterExchange = true, s.DeadLetterKey == "", text
		}
	case "dead-letter-routing-key":
		if !s.DeadLetter || s.KeepKeys {
			s.KeepKeys, s.DeadLetterKey = false, text
		}
	case "retention-ms":
		s.Retention = max(n, -1)
	case "retry-first-ms":
		s.Retry.First = n
	case "retry-cap-ms":
		s.Retry.Cap = n
	case "retry-factor":
		s.Retry.Factor = clampInt32(n)
	case "retry-jitter":
		s.Retry.Jitter = clampInt32(n)
	case "retry-attempts":
		s.Retry.Attempts = clampInt32(n)
	}
}

// overflows lists the names of the overflow behaviors, indexed by their numeric value.
var overflows = []string{"drop-head", "reject-publish", "reject-publish-dlx"}

// clampInt32 caps n at math.MaxInt32.
func clampInt32(n int64) int32 { return int32(min(n, math.MaxInt32)) }

// lowerLimit lowers *v to n. For both *v and n, a value equal to the argument "none" means that
// there is no limit.
func lowerLimit[N cmp.Ordered](v *N, none, n N) {
	if n != none && (*v == none || n < *v) {
		*v = n
	}
}
