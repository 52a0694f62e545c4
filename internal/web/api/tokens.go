package api

import (
	"crypto/rand"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// tokenIDLength is the length of a token's id in base32 characters, which gives 60 random bits.
const tokenIDLength = 12

func tokenRoutes() []endpoint {
	return []endpoint{
		withResult("GET /v1/tokens", "List tokens, without their secrets", listTokens),
		withBodyAndResult("POST /v1/tokens", "Create a token", createToken),
		plain("DELETE /v1/tokens/{name}", "Delete a token", deleteToken),
	}
}

func shownToken(t *access.Token) apitypes.Token {
	shown := apitypes.Token{ID: t.ID, User: t.User, Note: t.Note, Created: time.UnixMilli(t.Created).UTC()}
	if t.Expires != 0 {
		shown.Expires = time.UnixMilli(t.Expires).UTC()
	}
	return shown
}

func listTokens(c *call) ([]apitypes.Token, error) {
	list := []apitypes.Token{}
	for _, t := range c.b.Metadata.UserSnapshot().Tokens() {
		list = append(list, shownToken(t))
	}
	return list, nil
}

// createToken creates a token. The response is the only place where the token's secret is
// shown.
func createToken(c *call, n apitypes.NewToken) (apitypes.Token, error) {
	t := access.Token{ID: rand.Text()[:tokenIDLength], User: n.User, Note: n.Note, Created: time.Now().UnixMilli()}
	if !n.Expires.IsZero() {
		if t.Expires = n.Expires.UnixMilli(); t.Expires <= t.Created {
			return apitypes.Token{}, wrong("expires must be in the future")
		}
	}
	c.concerns("token '%s' of user '%s'", t.ID, t.User)
	shown := shownToken(&t)
	shown.Secret = t.SetSecret(rand.Text())
	return shown, broker.AwaitContext(c.Context(), func(done func(error)) { c.b.Metadata.PutToken(t, done) })
}

func deleteToken(c *call) error {
	return broker.AwaitContext(c.Context(), func(done func(error)) { c.b.Metadata.DeleteToken(c.name(), done) })
}
