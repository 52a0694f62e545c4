package definitions

import (
	"errors"
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/state/access"
)

func (e *exporting) accessKeys() (list []sharedAccessKey) {
	for _, k := range e.broker.Metadata.AccessKeys() {
		list = append(list, sharedAccessKey{k.ID, k.User, k.Tenant, []byte(e.node.AccessKeySecret(k)), k.Created})
	}
	return list
}

func (e *exporting) tokens() (list []sharedToken) {
	for _, t := range e.broker.Metadata.UserSnapshot().Tokens() {
		list = append(list, sharedToken(*t))
	}
	return list
}

func (e *exporting) quotas() (list []sharedQuota) {
	for _, q := range e.broker.Metadata.UserSnapshot().Quotas() {
		shared := sharedQuota{For: sharedSubjects(q.For), Limits: map[string]float64{}}
		for _, l := range q.Limits {
			shared.Limits[l.Name] = l.Value
		}
		list = append(list, shared)
	}
	return list
}

// sharedAccessKey has its secret in plain, because each cluster encrypts it with a key of its own.
type sharedAccessKey struct {
	ID      string `json:"id"`
	User    string `json:"user"`
	Tenant  string `json:"vhost"`
	Secret  []byte `json:"secret"`
	Created int64  `json:"created"`
}

func (k *sharedAccessKey) describe() string { return fmt.Sprintf("the access key %q", k.ID) }

func (k *sharedAccessKey) put(n ops.Node, done func(error)) {
	if len(k.Secret) == 0 || k.ID == "" { // CreateAccessKey would invent them
		done(errors.New("the source's node cannot decrypt its secret; check aws.secrets-key there"))
		return
	}
	key := access.AccessKey{ID: k.ID, User: k.User, Tenant: k.Tenant, Created: k.Created}
	n.CreateAccessKey(shard.NoClient, key, string(k.Secret), func(_, _ string, err error) { done(err) })
}

func (k *sharedAccessKey) remove(b *broker.Broker, done func(error)) {
	b.Metadata.DeleteAccessKey(shard.NoClient, k.ID, done)
}

// sharedToken is an access.Token.
type sharedToken struct {
	ID      string `json:"id"`
	User    string `json:"user"`
	Note    string `json:"note"`
	Hash    []byte `json:"hash"`
	Created int64  `json:"created"`
	Expires int64  `json:"expires"`
}

func (t *sharedToken) describe() string { return fmt.Sprintf("the token %q", t.ID) }

func (t *sharedToken) put(n ops.Node, done func(error)) {
	n.Broker().Metadata.PutToken(shard.NoClient, access.Token(*t), done)
}

func (t *sharedToken) remove(b *broker.Broker, done func(error)) {
	b.Metadata.DeleteToken(shard.NoClient, t.ID, done)
}

// sharedQuota is an access.Quota. For has the kind and name of each subject; the default has no name.
type sharedQuota struct {
	For    [][2]string        `json:"for"`
	Limits map[string]float64 `json:"limits"`
}

func sharedSubjects(of []access.Subject) (list [][2]string) {
	for _, s := range of {
		list = append(list, [2]string{s.Kind, s.Name})
	}
	return list
}

func (q *sharedQuota) describe() string { return fmt.Sprintf("the quota for %q", q.For) }

func (q *sharedQuota) put(n ops.Node, done func(error)) { q.set(n.Broker(), q.Limits, done) }

func (q *sharedQuota) remove(b *broker.Broker, done func(error)) { q.set(b, nil, done) }

// set replaces all limits of the quota in one command.
func (q *sharedQuota) set(b *broker.Broker, limits map[string]float64, done func(error)) {
	var subjects []access.Subject
	for _, s := range q.For {
		subjects = append(subjects, access.Subject{Kind: s[0], Name: s[1], Default: s[1] == ""})
	}
	var changes []access.LimitChange
	if old := b.Metadata.UserSnapshot().Quota(subjects...); old != nil {
		for _, l := range old.Limits {
			changes = append(changes, access.LimitChange{Name: l.Name, Remove: true})
		}
	}
	for name, value := range limits {
		changes = append(changes, access.LimitChange{Name: name, Value: value})
	}
	if err := access.CheckQuota(subjects, changes); err != nil {
		done(err)
		return
	}
	b.Metadata.ChangeQuota(shard.NoClient, subjects, changes, done)
}
