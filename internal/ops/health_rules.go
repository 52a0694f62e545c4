package ops

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/duration"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// HealthRuleComponent is the component of the parameters that hold health rules (docs/format/parameter.md). No list of
// parameters shows them.
const HealthRuleComponent = "health-rules"

// storedHealthRule is the value of such a parameter. Its times are in ms.
type storedHealthRule struct {
	Kind   health.Kind `json:"kind"`
	Name   string      `json:"name,omitempty"`
	Stream string      `json:"stream,omitempty"`
	Mute   health.Code `json:"mute,omitempty"`
	MaxLag int64       `json:"max_lag,omitempty"`
	Reason string      `json:"reason,omitempty"`
	Since  int64       `json:"since,omitempty"`
	Until  int64       `json:"until,omitempty"`
}

// HealthRuleKey returns the key of the parameter that holds a rule.
func HealthRuleKey(r *health.Rule) metadata.ParameterKey {
	var identity []byte
	for _, part := range []string{string(r.Object.Kind), r.Object.Name, r.Object.Stream, string(r.Mute)} {
		identity = codec.AppendBytes(identity, part)
	}
	sum := sha256.Sum256(identity)
	return metadata.ParameterKey{
		Component: HealthRuleComponent,
		Tenant:    cmp.Or(r.Object.Vhost, metadata.DefaultTenant),
		Name:      hex.EncodeToString(sum[:]),
	}
}

// HealthRules returns the rules of all vhosts, sorted, and with the expired mutes that are still stored. It checks no
// permissions.
func HealthRules(b *broker.Broker) (all []health.Rule) {
	for _, p := range b.Metadata.Parameters() {
		var s storedHealthRule
		if p.Component != HealthRuleComponent || json.Unmarshal(p.Value, &s) != nil {
			continue
		}
		r := health.Rule{
			Object: health.Object{Kind: s.Kind, Name: s.Name, Stream: s.Stream}, Mute: s.Mute, MaxLag: time.Duration(s.MaxLag) * time.Millisecond,
			Reason: s.Reason, Since: TimeOf(record.LogTime(s.Since)), Until: TimeOf(record.LogTime(s.Until)),
		}
		if s.Kind.InVhost() {
			r.Object.Vhost = route.TenantName(p.Tenant)
		}
		all = append(all, r)
	}
	slices.SortFunc(all, func(x, y health.Rule) int {
		a, b := &x.Object, &y.Object
		return cmp.Or(cmp.Compare(a.Vhost, b.Vhost), cmp.Compare(a.Kind, b.Kind),
			cmp.Compare(a.Name, b.Name), cmp.Compare(a.Stream, b.Stream), cmp.Compare(x.Mute, y.Mute))
	})
	return all
}

// ReadHealthRule validates a rule of a vhost. A temporary one begins now. Its errors are Invalid.
func ReadHealthRule(vhost string, asked *apitypes.HealthRule, now time.Time) (health.Rule, error) {
	r := health.Rule{
		Object: health.Object{Kind: health.Kind(asked.Kind), Name: asked.Name, Stream: asked.Stream},
		Mute:   health.Code(asked.Mute),
		Reason: asked.Reason,
	}
	var lasts time.Duration
	for _, d := range []struct {
		text string
		into *time.Duration
	}{{asked.MaxLag, &r.MaxLag}, {asked.For, &lasts}} {
		var err error
		*d.into, err = duration.Parse(cmp.Or(d.text, "0s"))
		if err != nil || d.text != "" && *d.into < time.Millisecond {
			return r, Errorf(Invalid, "%q is no positive duration, such as 90s or 26h", d.text)
		}
	}
	if lasts > 0 {
		r.Since, r.Until = now, now.Add(lasts)
	}
	switch inDefault := vhost == metadata.DefaultTenant; {
	case !asked.Until.IsZero():
		return r, Errorf(Invalid, "say how long a mute lasts with the field for, not with until")
	case r.Object.Kind == health.Group && r.Object.Stream == "" && !inDefault:
		return r, Errorf(Invalid, "Kafka's groups are in the vhost /, and a Redis group needs its stream")
	case r.Object.Kind.InVhost():
		r.Object.Vhost = vhost
	case !inDefault:
		return r, Errorf(Invalid, "the rules for the kind %s belong to the vhost /", r.Object.Kind)
	}
	if err := r.Validate(); err != nil {
		return r, kindError{Invalid, err}
	}
	return r, nil
}

// PutHealthRule creates or replaces a rule that ReadHealthRule has returned.
func (d *Definer) PutHealthRule(ctx context.Context, r *health.Rule) error {
	key := HealthRuleKey(r)
	if err := d.makeRoomForRule(ctx, key); err != nil {
		return err
	}
	s := storedHealthRule{
		Kind:   r.Object.Kind,
		Name:   r.Object.Name,
		Stream: r.Object.Stream,
		Mute:   r.Mute,
		MaxLag: r.MaxLag.Milliseconds(),
		Reason: r.Reason,
	}
	if r.Temporary() {
		s.Since, s.Until = r.Since.UnixMilli(), r.Until.UnixMilli()
	}
	value, _ := json.Marshal(s) // cannot fail: it has only strings and numbers
	_, err := d.putValue(ctx, &metadata.Parameter{Key: key, Value: value})
	return err
}

// makeRoomForRule deletes the expired mutes of a rule's vhost, and fails if that still has health.MaxRules others.
func (d *Definer) makeRoomForRule(ctx context.Context, key metadata.ParameterKey) error {
	others := 0
	for _, old := range HealthRules(d.broker) {
		switch {
		case cmp.Or(old.Object.Vhost, metadata.DefaultTenant) != key.Tenant || HealthRuleKey(&old) == key:
		case !old.Expired(d.broker.Now()):
			others++
		case d.draft == nil:
			if err := d.deleteValue(ctx, HealthRuleKey(&old)); err != nil && !errors.Is(err, broker.ErrUnknownParameter) {
				return err
			}
		}
	}
	if others >= health.MaxRules {
		return Errorf(Conflict, "a vhost has at most %d health rules: delete some, or replace them with a pattern", health.MaxRules)
	}
	return nil
}

// HealthRules lists the vhost's rules for the objects that the principal may describe. Patterns are listed only for the
// role Monitoring.
func (o *Operator) HealthRules() []apitypes.HealthRule {
	list := []apitypes.HealthRule{}
	for _, r := range HealthRules(o.broker) {
		own := cmp.Or(r.Object.Vhost, metadata.DefaultTenant) == o.Tenant
		if own && !r.Expired(o.broker.Now()) && o.mayDescribeObject(r.Object) && (!r.IsPattern() || o.RequireMonitoring() == nil) {
			list = append(list, r.Describe())
		}
	}
	return list
}

// authorizedHealthRule reads a rule that the principal may change.
func (o *Operator) authorizedHealthRule(asked *apitypes.HealthRule) (health.Rule, error) {
	r, err := ReadHealthRule(o.Tenant, asked, o.broker.Now())
	if err != nil {
		return r, err
	}
	return r, o.AuthorizeHealthRule(&r)
}

// AuthorizeHealthRule returns nil if the principal may set or delete a rule. Permissions are regular expressions, so
// only an administrator is known to have the right on everything that a pattern can match.
func (o *Operator) AuthorizeHealthRule(r *health.Rule) error {
	if r.IsPattern() || r.Object.Vhost != o.Tenant {
		return o.RequireAdministrator()
	}
	return o.authorizeObject(access.Alter, r.Object)
}

// PutHealthRule creates or replaces an expectation or a mute. It needs the right to configure the object, which need
// not exist.
func (o *Operator) PutHealthRule(ctx context.Context, asked *apitypes.HealthRule) (apitypes.HealthRule, error) {
	r, err := o.authorizedHealthRule(asked)
	if err != nil {
		return apitypes.HealthRule{}, err
	}
	unread, err := o.whyUnobservable(ctx, &r)
	switch {
	case !asked.Strict: // a failure only costs the warning
	case err != nil:
		return apitypes.HealthRule{}, err
	case unread != "":
		return apitypes.HealthRule{}, Errorf(Conflict, "%s", unread)
	}
	if err := NewDefiner(o.broker, shard.ClientOf(ctx)).PutHealthRule(ctx, &r); err != nil {
		return apitypes.HealthRule{}, err
	}
	stored := r.Describe()
	stored.Warning = cmp.Or(unread, o.whyIdle(ctx, &r))
	return stored, nil
}

// whyUnobservable says why an expectation for an existing log does not reach its readers, or returns "". Groups have rules
// of their own, and other readers keep no position in the server.
func (o *Operator) whyUnobservable(ctx context.Context, r *health.Rule) (string, error) {
	x := r.Object
	t := o.broker.Metadata.TopicOf(x.Vhost, x.Name)
	if r.Mute != "" || r.IsPattern() || t == nil || !t.IsLog() || t.Mirror.Phase.Closed() {
		return "", nil
	}
	declared := t.Definition != nil
	if declared && x.Kind != health.Queue || !declared && x.Kind != health.Topic {
		return "", nil
	}
	accounts, err := AwaitAccounts(ctx, o.broker, t.Partitions, shard.CountsOnly)
	if err != nil {
		return "", err
	}
	hasWorkers := !declared && slices.ContainsFunc(accounts, func(a shard.Accounts) bool { return a.Queue != nil })
	if hasWorkers || len(StreamConsumers(ctx, o.node)[t.ID]) > 0 {
		return "", nil
	}
	groups, _, err := o.MeasureGroups(ctx)
	if err != nil {
		return "", err
	}
	if i := slices.IndexFunc(groups, func(g Group) bool { return g.Reads(t) }); i >= 0 {
		return fmt.Sprintf("an expectation for %s has no effect, because only groups read it: set one for the group %q",
			x, groups[i].GroupID), nil
	}
	if declared {
		return "", nil
	}
	return fmt.Sprintf("an expectation for %s has no effect, because it has had no AMQP or SQS consumer, and "+
		"other readers without a group keep no position in the server: start its workers first", x), nil
}

// whyIdle says why a rule has no effect at present, or returns "". A rule may precede its object, so that is no error.
func (o *Operator) whyIdle(ctx context.Context, r *health.Rule) string {
	x := r.Object
	if x.Kind == health.Group && x.Stream == "" {
		return o.missedRedisGroup(ctx, r)
	}
	if r.IsPattern() {
		return ""
	}
	if x.Kind == health.Queue || x.Kind == health.Topic {
		switch t := o.broker.Metadata.TopicOf(x.Vhost, x.Name); {
		case t == nil:
			return fmt.Sprintf("there is no %s %q yet; a * stands for any text only at the end of a name", x.Kind, x.Name)
		case x.Kind == health.Topic && t.Definition != nil:
			return fmt.Sprintf("%q is a queue, so the rule needs the kind queue", x.Name)
		case x.Kind == health.Queue && t.Definition == nil:
			return fmt.Sprintf("%q is a topic, so the rule needs the kind topic", x.Name)
		}
	}
	return ""
}

// missedRedisGroup names a Redis group to which a rule would apply if it had a stream, or returns "".
func (o *Operator) missedRedisGroup(ctx context.Context, r *health.Rule) string {
	groups, _, _ := o.MeasureGroups(ctx) // the rule is stored, so a failure only costs the warning
	for i := range groups {
		if g := &groups[i]; g.Kind == Redis && r.MatchesName(g.Name) {
			return fmt.Sprintf("it does not apply to the Redis group %q on %q: for that, name the stream too", g.Name, g.Stream)
		}
	}
	return ""
}

// DeleteHealthRule deletes a rule. It needs the same rights as PutHealthRule.
func (o *Operator) DeleteHealthRule(ctx context.Context, asked *apitypes.HealthRule) error {
	r, err := o.authorizedHealthRule(&apitypes.HealthRule{Kind: asked.Kind, Name: asked.Name, Stream: asked.Stream, Mute: asked.Mute})
	if err != nil {
		return err
	}
	if err := NewDefiner(o.broker, shard.ClientOf(ctx)).deleteValue(ctx, HealthRuleKey(&r)); !errors.Is(err, broker.ErrUnknownParameter) {
		return err
	}
	return Errorf(NotFound, "%s does not exist; 'polylog health rules' lists the rules", asked)
}
