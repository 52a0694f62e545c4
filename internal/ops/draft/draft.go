package draft

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/redisgroups"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/protocol/sqs"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/parameter"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// Effect is what a definition would do to the server.
type Effect uint8

// The effects, weakest first.
const (
	Unchanged Effect = iota // the server has the definition as it is
	Changed                 // an existing object would change
	Created                 // the object is missing
)

// Draft is the validate-only form of the methods of ops.Definer. It applies each command to private state machines, into
// which it first copies the server's objects that the command names. A definition is therefore validated by the
// code that would apply it, and sees the earlier ones. It is not safe for concurrent use.
type Draft struct {
	broker *broker.Broker
	client shard.Client

	routes     *route.State
	users      *access.State
	parameters *parameter.State
	sqs        *sqs.Draft

	// topics holds the topics, queues and streams that would be created. Their partitions are nil.
	topics map[objectName]*shard.Topic
	// topicIDs numbers the destinations of the bindings in routes.
	topicIDs map[objectName]record.TopicID
	// copied holds the exchanges whose bindings were copied into routes.
	copied map[objectName]bool
	// policies holds the server's policies.
	policies map[policyName]bool
	// redis holds the server's Redis groups. It is nil until they are needed.
	redis map[*shard.Partition]redisgroups.Stream

	effect Effect
}

// objectName names an object by the stored name of its tenant.
type objectName struct{ tenant, name string }

func nameIn(vhost, name string) objectName { return objectName{shard.TenantKey(vhost), name} }

type policyName struct {
	objectName
	operator bool
}

// New returns an empty draft of the changes that a client would make.
func New(ctx context.Context, b *broker.Broker, client shard.Client) (*Draft, error) {
	f := &Draft{
		broker:     b,
		client:     client,
		routes:     route.New(),
		users:      access.New(),
		parameters: parameter.New(),
		topics:     map[objectName]*shard.Topic{},
		topicIDs:   map[objectName]record.TopicID{},
		copied:     map[objectName]bool{},
		policies:   map[policyName]bool{},
	}
	f.sqs = sqs.NewDraft(b, f)
	if _, err := f.users.Apply(&access.DeleteUser{Name: access.GuestName}); err != nil { // the server may have deleted it
		return nil, err
	}
	return f, f.copyVhosts(ctx)
}

// TakeEffect returns the strongest effect of the definitions since the last TakeEffect.
func (f *Draft) TakeEffect() Effect {
	e := f.effect
	f.effect = Unchanged
	return e
}

// record notes the effect of a definition, given whether the server has its object, and has it as defined.
func (f *Draft) record(exists, same bool) {
	switch {
	case !exists:
		f.effect = Created
	case !same:
		f.effect = max(f.effect, Changed)
	}
}

// copyVhosts copies the server's vhosts, and notes the names of their policies.
func (f *Draft) copyVhosts(ctx context.Context) error {
	all, err := broker.AwaitValueContext(ctx, func(done func([]route.PutTenant, error)) {
		f.broker.Metadata.DescribeTenants(func(names []string, infos []metadata.TenantInfo) {
			list := make([]route.PutTenant, len(names))
			for i, name := range names {
				list[i] = route.PutTenant{Name: shard.TenantKey(name), Info: infos[i]}
			}
			done(list, nil)
		})
	})
	if err != nil {
		return err
	}
	for _, t := range all {
		if _, err := f.routes.Apply(&t, f); err != nil {
			return err
		}
		for _, operator := range []bool{false, true} {
			policies, err := broker.AwaitValueContext(ctx, func(done func([]*metadata.Policy, error)) {
				f.broker.Metadata.Policies(t.Name, operator, func(list []*metadata.Policy) { done(list, nil) })
			})
			if err != nil {
				return err
			}
			for _, p := range policies {
				f.policies[policyName{objectName{t.Name, p.Name}, operator}] = true
			}
		}
	}
	return nil
}

// CheckVhost returns broker.ErrUnknownTenant unless a vhost exists or would be created.
func (f *Draft) CheckVhost(name string) error {
	if f.routes.Tenant(shard.TenantKey(name)) == nil {
		return fmt.Errorf("%w: '%s'", broker.ErrUnknownTenant, name)
	}
	return nil
}

// hasUser reports whether a user exists or would be created. It copies the name of a user of the server.
func (f *Draft) hasUser(name string) bool {
	if f.users.Snapshot().User(name) == nil && f.broker.Metadata.User(name) != nil {
		_, err := f.users.Apply(&access.PutUser{Name: name, Hashing: access.SHA256})
		return err == nil
	}
	return f.users.Snapshot().User(name) != nil
}

func (f *Draft) applyAccess(cmd access.Command) error {
	if err := f.broker.Metadata.CopyRefusal(f.client, cmd); err != nil {
		return err
	}
	_, err := f.users.Apply(cmd)
	return err
}

// PutUser validates the creation of a user, or a change of its password and tags.
func (f *Draft) PutUser(s *metadata.UserSpec) (created bool, err error) {
	cmd := &access.PutUser{Name: s.Name, Hashing: cmp.Or(s.Hashing, access.SHA256), Tags: s.Tags}
	if s.Password == "" && !s.KeepPassword {
		cmd.Hash, cmd.Verifiers = s.Hash, s.Verifiers
	}
	created = !f.hasUser(s.Name)
	if err := f.applyAccess(cmd); err != nil {
		return false, err
	}
	old := f.broker.Metadata.User(s.Name)
	same := old != nil && (s.KeepTags || slices.Equal(old.Tags, s.Tags))
	switch {
	case !same, s.KeepPassword:
	case s.Password != "":
		same = f.broker.Metadata.Authenticate(s.Name, s.Password, true)
	default:
		same = bytes.Equal(old.Hash, s.Hash) && slices.EqualFunc(old.Verifiers, s.Verifiers, func(a, b access.Verifier) bool {
			return bytes.Equal(a.StoredKey, b.StoredKey)
		})
	}
	f.record(old != nil, same)
	return created, nil
}

// PutVhost validates the creation of a vhost, or new metadata for it.
func (f *Draft) PutVhost(name string, info metadata.TenantInfo) (created bool, err error) {
	if info.QueueType, err = route.ParseQueueType(info.QueueType); err != nil {
		return false, err
	}
	cmd := &route.PutTenant{Name: shard.TenantKey(name), Info: info}
	old := f.routes.Tenant(cmd.Name)
	same := old != nil && old.Info == info
	if old != nil && !same {
		if err := f.broker.Metadata.CopyRefusal(f.client, cmd); err != nil {
			return false, err
		}
	}
	r, err := f.routes.Apply(cmd, f)
	f.record(f.broker.Metadata.Tenant(name), same)
	return r.Created, err
}

// ProtectVhost validates a change of a vhost's deletion protection.
func (f *Draft) ProtectVhost(name string, protected bool) error {
	f.record(true, protected == f.broker.Metadata.TenantProtected(name))
	key := metadata.ParameterKey{Component: parameter.TenantMetadata, Tenant: shard.TenantKey(name), Name: parameter.Protected}
	return cmp.Or(f.broker.Metadata.CopyRefusal(f.client, &parameter.Delete{Key: key}), f.CheckVhost(name))
}

// applyPermission validates a command that sets a user's permission in a vhost, and returns the server's user.
func (f *Draft) applyPermission(user, vhost string, cmd access.Command) (*access.User, error) {
	f.hasUser(user)
	if err := f.CheckVhost(vhost); err != nil {
		return nil, err
	}
	return cmp.Or(f.broker.Metadata.User(user), new(access.User)), f.applyAccess(cmd)
}

// SetPermission validates a user's permission in the vhost p.Tenant.
func (f *Draft) SetPermission(user string, p apitypes.Permission) error {
	tenant := shard.TenantKey(p.Tenant)
	u, err := f.applyPermission(user, p.Tenant, &access.SetPermission{
		User:      user,
		Tenant:    tenant,
		Configure: p.Configure,
		Write:     p.Write,
		Read:      p.Read,
	})
	if err != nil {
		return err
	}
	old := u.Permission(tenant)
	f.record(old != nil, old != nil && old.Configure.String() == p.Configure && old.Write.String() == p.Write && old.Read.String() == p.Read)
	return nil
}

// SetTopicPermission validates a user's permission at a topic exchange.
func (f *Draft) SetTopicPermission(user, vhost, exchange, write, read string) error {
	tenant := shard.TenantKey(vhost)
	u, err := f.applyPermission(user, vhost, &access.SetTopicPermission{
		User:     user,
		Tenant:   tenant,
		Exchange: exchange,
		Write:    write,
		Read:     read,
	})
	if err != nil {
		return err
	}
	i := slices.IndexFunc(u.Topics, func(p access.TopicPermission) bool { return p.Tenant == tenant && p.Exchange == exchange })
	f.record(i >= 0, i >= 0 && u.Topics[i].Write.String() == write && u.Topics[i].Read.String() == read)
	return nil
}

// PutRule validates an ACL.
func (f *Draft) PutRule(r access.Rule) error {
	f.record(len(f.broker.Metadata.AccessSnapshot().Spellings(r)) > 0, true)
	return r.Check()
}

// PutPolicy validates a policy. It takes an existing policy for a changed one.
func (f *Draft) PutPolicy(p *metadata.Policy) (created bool, err error) {
	if err := metadata.CheckPolicyRanges(p); err != nil {
		return false, err
	}
	cmd := &route.PutPolicy{Policy: *p}
	cmd.Tenant = shard.TenantKey(p.Tenant)
	if err := f.broker.Metadata.CopyRefusal(f.client, cmd); err != nil {
		return false, err
	}
	if _, err := f.routes.Apply(cmd, f); err != nil {
		return false, err
	}
	exists := f.policies[policyName{nameIn(p.Tenant, p.Name), p.Operator}]
	f.record(exists, false)
	return !exists, nil
}

// PutValue validates a parameter or a limit. A vhost that has any limit counts as having them defined, which the
// caller says in hasLimits.
func (f *Draft) PutValue(p *metadata.Parameter, hasLimits bool) (created bool, err error) {
	cmd, old := &parameter.Put{Parameter: *p}, f.broker.Metadata.Parameter(p.Key)
	exists := old != nil
	switch p.Component {
	case parameter.Global:
	case parameter.UserLimits: // they are part of the user's definition, which has been validated
		exists = true
	case parameter.TenantLimits:
		exists = hasLimits
		fallthrough
	default:
		cmd.Tenant, err = shard.TenantKey(p.Tenant), f.CheckVhost(p.Tenant)
	}
	if err = cmp.Or(f.broker.Metadata.CopyRefusal(f.client, cmd), err); err != nil {
		return false, err
	}
	if _, err := f.parameters.Apply(cmd); err != nil {
		return false, err
	}
	f.record(exists, sameJSON(old, p.Value))
	return old == nil, nil
}

// DeleteValue validates the removal of a limit that the server has.
func (f *Draft) DeleteValue(k metadata.ParameterKey) error {
	f.record(true, false)
	if k.Component != parameter.UserLimits {
		k.Tenant = shard.TenantKey(k.Tenant)
	}
	return f.broker.Metadata.CopyRefusal(f.client, &parameter.Delete{Key: k})
}

// sameJSON reports whether two texts are the same JSON value, whatever their spacing and the order of their fields.
func sameJSON(a, b []byte) bool {
	var x, y any
	return json.Unmarshal(a, &x) == nil && json.Unmarshal(b, &y) == nil && reflect.DeepEqual(x, y)
}
