package bucket

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"cloud.google.com/go/compute/metadata"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/google"
	"golang.org/x/sync/singleflight"

	"github.com/polylog-mq/polylog/internal/lib/clock"
)

const googleScope = "https://www.googleapis.com/auth/devstorage.read_write"

// googleTokens lets callers stop waiting for a token, which an oauth2.TokenSource does not.
type googleTokens struct {
	source  oauth2.TokenSource
	pending singleflight.Group
}

// googleTokens returns nil if there are no credentials for Google.
func (c *Credentials) googleTokens(client *http.Client) (*googleTokens, error) {
	limited := &http.Client{Transport: client.Transport, Timeout: roleTimeout}
	var source oauth2.TokenSource
	switch {
	case c.GoogleKey != "":
		account, err := google.JWTConfigFromJSON([]byte(c.GoogleKey), googleScope)
		if err != nil { // the message may quote the file
			return nil, errors.New("the key for Google must be the JSON file of a service account's key")
		}
		source = account.TokenSource(context.WithValue(context.Background(), oauth2.HTTPClient, limited))
	case c.Role:
		source = metadataTokens{metadata.NewClient(limited)}
	default:
		return nil, nil //nolint:nilnil // an emulator needs none
	}
	return &googleTokens{source: oauth2.ReuseTokenSourceWithExpiry(nil, source, tokenMargin)}, nil
}

func (t *googleTokens) get(ctx context.Context) (string, error) {
	select {
	case <-ctx.Done():
		return "", ctx.Err()
	case result := <-t.pending.DoChan("", func() (any, error) { return t.source.Token() }):
		token, ok := result.Val.(*oauth2.Token)
		if result.Err != nil || !ok {
			return "", result.Err
		}
		return token.AccessToken, nil
	}
}

// metadataTokens gets the tokens of a pod's workload identity, or of a machine's service account. The library's
// own source probes for the metadata server only once, and so would fail permanently in a pod that starts before it.
type metadataTokens struct{ client *metadata.Client }

// Token implements oauth2.TokenSource.
func (m metadataTokens) Token() (*oauth2.Token, error) {
	ctx, cancel := context.WithTimeout(context.Background(), roleTimeout)
	defer cancel()
	text, err := m.client.GetWithContext(ctx, "instance/service-accounts/default/token")
	if err != nil {
		return nil, fmt.Errorf("asking the metadata server: %w", err)
	}
	var token oauth2.Token
	if json.Unmarshal([]byte(text), &token) != nil || token.AccessToken == "" {
		return nil, errors.New("the metadata server has returned no token")
	}
	token.Expiry = clock.System().Now().Add(time.Duration(token.ExpiresIn) * time.Second)
	return &token, nil
}
