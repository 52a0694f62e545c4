package console

import (
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/ops/accesscontrol"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// credentialsPage lists the access keys and tokens.
type credentialsPage struct {
	Keys   []apitypes.AccessKey
	Tokens []apitypes.Token
	Users  []apitypes.User
}

// secretPage shows a new secret. It is the response to the form itself, so that no URL leads to
// the secret again.
type secretPage struct{ Advice, Secret, Back string }

func credentials(q *request) (v *view, err error) {
	p := &credentialsPage{}
	if p.Keys, err = accesscontrol.For(q.ops).AccessKeys(); err != nil {
		return nil, err
	}
	if p.Tokens, err = accesscontrol.For(q.ops).Tokens(); err != nil {
		return nil, err
	}
	if p.Users, err = accesscontrol.For(q.ops).Users(); err != nil {
		return nil, err
	}
	return &view{page: "credentials", Title: "Keys and tokens", Data: p}, nil
}

func newAccessKey(q *request) (*view, error) {
	asked := apitypes.NewAccessKey{User: q.PostFormValue("user"), ID: strings.TrimSpace(q.PostFormValue("id"))}
	key, err := accesscontrol.For(q.ops).CreateAccessKey(q.Context(), q.PostFormValue("in"), asked)
	if err != nil {
		return nil, err
	}
	return &view{page: "secret", Title: "Access key " + key.ID, Data: secretPage{
		Advice: "AWS clients of the user " + key.User + " read these environment variables.",
		Secret: "AWS_ACCESS_KEY_ID=" + key.ID + "\nAWS_SECRET_ACCESS_KEY=" + key.Secret, Back: "credentials",
	}}, nil
}

func deleteAccessKey(q *request) (*view, error) {
	id := q.PostFormValue("name")
	if err := accesscontrol.For(q.ops).DeleteAccessKey(q.Context(), id); err != nil {
		return nil, err
	}
	return q.done("credentials", nil, "The access key %s was deleted.", id)
}

func newToken(q *request) (*view, error) {
	const longest = 100 * 365 // days
	days, err := q.number("days", 0, 1, longest)
	if err != nil {
		return nil, err
	}
	asked := apitypes.NewToken{User: q.PostFormValue("user"), Note: q.PostFormValue("purpose")}
	if days > 0 {
		asked.Expires = time.Now().AddDate(0, 0, int(days))
	}
	token, err := accesscontrol.For(q.ops).CreateToken(q.Context(), asked)
	if err != nil {
		return nil, err
	}
	return &view{page: "secret", Title: "Token " + token.ID, Data: secretPage{
		Advice: "Send it as 'Authorization: Bearer TOKEN', or as the password of " + token.User + ". It works over HTTP only.",
		Secret: token.Secret, Back: "credentials",
	}}, nil
}

func deleteToken(q *request) (*view, error) {
	id := q.PostFormValue("name")
	if err := accesscontrol.For(q.ops).DeleteToken(q.Context(), id); err != nil {
		return nil, err
	}
	return q.done("credentials", nil, "The token %s was deleted.", id)
}
