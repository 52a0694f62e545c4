package accesscontrol

import (
	"cmp"
	"context"
	"crypto/rand"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// tokenIDLength is the length of a token's id in base32 characters, which gives 60 random bits.
const tokenIDLength = 12

// AccessKeys returns the access keys of all vhosts without their secrets, sorted by id.
func (o *Operator) AccessKeys() ([]apitypes.AccessKey, error) {
	if err := o.RequireAdministrator(); err != nil {
		return nil, err
	}
	list := []apitypes.AccessKey{}
	for _, k := range o.broker.Metadata.AccessKeys() {
		list = append(list, apitypes.AccessKey{
			ID: k.ID, User: k.User, Tenant: cmp.Or(k.Tenant, metadata.DefaultTenant), Created: time.UnixMilli(k.Created).UTC(),
		})
	}
	return list, nil
}

// CreateAccessKey creates an access key for a vhost. Only its result shows the secret.
func (o *Operator) CreateAccessKey(ctx context.Context, vhost string, n apitypes.NewAccessKey) (apitypes.NewAccessKey, error) {
	if err := o.RequireAdministrator(); err != nil {
		return apitypes.NewAccessKey{}, err
	}
	if o.broker.Metadata.AccessKey(n.ID) != nil {
		return apitypes.NewAccessKey{}, ops.Errorf(ops.Invalid, "there is an access key '%s' already: delete it first", n.ID)
	}
	ops.SetAuditTarget(ctx, "access key of user '%s'", n.User)
	key := access.AccessKey{ID: n.ID, User: n.User, Tenant: vhost, Created: time.Now().UnixMilli()}
	return broker.AwaitValueContext(ctx, func(done func(apitypes.NewAccessKey, error)) {
		o.node.CreateAccessKey(shard.ClientOf(ctx), key, n.Secret, func(id, secret string, err error) {
			done(apitypes.NewAccessKey{ID: id, User: n.User, Secret: secret}, err)
		})
	})
}

// DeleteAccessKey deletes an access key.
func (o *Operator) DeleteAccessKey(ctx context.Context, id string) error {
	return o.Administer(ctx, func(done func(error)) { o.broker.Metadata.DeleteAccessKey(shard.ClientOf(ctx), id, done) })
}

func describeToken(t *access.Token) apitypes.Token {
	shown := apitypes.Token{ID: t.ID, User: t.User, Note: t.Note, Created: time.UnixMilli(t.Created).UTC()}
	if t.Expires != 0 {
		shown.Expires = time.UnixMilli(t.Expires).UTC()
	}
	return shown
}

// Tokens returns all tokens, without their secrets.
func (o *Operator) Tokens() ([]apitypes.Token, error) {
	if err := o.RequireAdministrator(); err != nil {
		return nil, err
	}
	list := []apitypes.Token{}
	for _, t := range o.broker.Metadata.UserSnapshot().Tokens() {
		list = append(list, describeToken(t))
	}
	return list, nil
}

// CreateToken creates a token. Only its result shows the secret.
func (o *Operator) CreateToken(ctx context.Context, n apitypes.NewToken) (apitypes.Token, error) {
	t := access.Token{ID: rand.Text()[:tokenIDLength], User: n.User, Note: n.Note, Created: time.Now().UnixMilli()}
	if !n.Expires.IsZero() {
		t.Expires = n.Expires.UnixMilli()
		if t.Expires <= t.Created {
			return apitypes.Token{}, ops.Errorf(ops.Invalid, "expires must be in the future")
		}
	}
	ops.SetAuditTarget(ctx, "token '%s' of user '%s'", t.ID, t.User)
	shown := describeToken(&t)
	shown.Secret = t.SetSecret(rand.Text())
	if err := o.Administer(ctx, func(done func(error)) { o.broker.Metadata.PutToken(shard.ClientOf(ctx), t, done) }); err != nil {
		return apitypes.Token{}, err
	}
	return shown, nil
}

// DeleteToken deletes a token.
func (o *Operator) DeleteToken(ctx context.Context, id string) error {
	return o.Administer(ctx, func(done func(error)) { o.broker.Metadata.DeleteToken(shard.ClientOf(ctx), id, done) })
}
