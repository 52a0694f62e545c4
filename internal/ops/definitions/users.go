package definitions

import (
	"context"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/parameter"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// User is a user, in answers and in definitions.
type User struct {
	Name     string    `json:"name"`
	Hash     string    `json:"password_hash"`
	Hashing  string    `json:"hashing_algorithm"`
	Tags     any       `json:"tags"`
	Limits   rawObject `json:"limits"`
	Password *string   `json:"password,omitempty"` // only in requests
	// Scram holds the password's SCRAM credentials. It is a Polylog extension, and appears only
	// in definitions.
	Scram []scramInfo `json:"polylog_scram,omitempty"`
}

// scramInfo is the stored credential for one SCRAM mechanism.
type scramInfo struct {
	Mechanism  string `json:"mechanism"`
	Iterations int    `json:"iterations"`
	Salt       []byte `json:"salt"`
	StoredKey  []byte `json:"stored_key"`
	ServerKey  []byte `json:"server_key"`
}

// DescribeUser returns the definition of a user, without SCRAM credentials.
func DescribeUser(b *broker.Broker, u *access.User) User {
	list := u.Tags
	if list == nil {
		list = []string{}
	}
	return User{
		Name: u.Name, Hash: base64.StdEncoding.EncodeToString(u.Hash), Hashing: u.Hashing.String(), Tags: list,
		Limits: ops.LimitsOf(b, parameter.UserLimits, u.Name),
	}
}

// Spec converts a user from a request or a definitions file to a UserSpec.
func (u *User) Spec(name string) (*metadata.UserSpec, error) {
	s := &metadata.UserSpec{Name: name, Tags: TagList(u.Tags)}
	for _, v := range u.Scram {
		for _, m := range []access.Mechanism{access.ScramSHA256, access.ScramSHA512} {
			if m.String() == v.Mechanism {
				s.Verifiers = append(s.Verifiers, access.Verifier{
					Mechanism:  m,
					Iterations: v.Iterations,
					Salt:       v.Salt,
					StoredKey:  v.StoredKey,
					ServerKey:  v.ServerKey,
				})
			}
		}
	}
	if u.Password != nil && *u.Password != "" {
		s.Password = *u.Password
		return s, nil
	}
	var err error
	if s.Hash, err = base64.StdEncoding.DecodeString(u.Hash); err != nil {
		return nil, fmt.Errorf("%w: password_hash of user %s: %w", broker.ErrInvalidUser, name, err)
	}
	if u.Hashing == "" {
		s.Hashing = access.HashingOf(s.Hash)
		return s, nil
	}
	s.Hashing, err = access.ParseHashing(u.Hashing)
	return s, err
}

// load creates or updates the user, and replaces the user's limits.
func (u *User) load(ctx context.Context, d *ops.Definer) error {
	spec, err := u.Spec(u.Name)
	if err != nil {
		return err
	}
	if _, err := d.PutUser(ctx, spec); err != nil {
		return err
	}
	return d.SetLimits(ctx, parameter.UserLimits, u.Name, u.Limits)
}

// Permission is a user's permission in one vhost.
type Permission struct {
	User      string `json:"user"`
	Vhost     string `json:"vhost"`
	Configure string `json:"configure"`
	Write     string `json:"write"`
	Read      string `json:"read"`
	// Rules lists the user's additional Kafka ACLs. RabbitMQ has no such field.
	Rules []string `json:"polylog_rules,omitempty"`
}

// Permissions returns all permissions, sorted by vhost and user.
func Permissions(b *broker.Broker) []Permission {
	list := []Permission{}
	for _, u := range b.Metadata.Users() {
		for _, p := range u.Permissions {
			list = append(list, Permission{u.Name, route.TenantName(p.Tenant), p.Configure.String(), p.Write.String(), p.Read.String(), nil})
		}
	}
	slices.SortStableFunc(list, func(x, y Permission) int { return strings.Compare(x.Vhost, y.Vhost) })
	return list
}

// TopicPermission limits the routing keys of a user at a topic exchange.
type TopicPermission struct {
	User     string `json:"user"`
	Vhost    string `json:"vhost"`
	Exchange string `json:"exchange"`
	Write    string `json:"write"`
	Read     string `json:"read"`
}

// TopicPermissions returns all topic permissions, sorted by user.
func TopicPermissions(b *broker.Broker) []TopicPermission {
	list := []TopicPermission{}
	for _, u := range b.Metadata.Users() {
		for _, p := range u.Topics {
			list = append(list, TopicPermission{u.Name, route.TenantName(p.Tenant), p.Exchange, p.Write.String(), p.Read.String()})
		}
	}
	return list
}
