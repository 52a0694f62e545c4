package oauth

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/lib/textfile"
)

// keyCache holds the provider's public keys. Logins refresh it, so it needs no goroutine.
type keyCache struct {
	source string
	clock  clock.Clock
	log    *slog.Logger

	current atomic.Pointer[keySet] // nil before the first load that succeeds
	loading sync.Mutex
	nextTry time.Duration // monotonic time; guarded by c.loading
}

// keySet is the result of one load. It never changes.
type keySet struct {
	jose.JSONWebKeySet
	loaded time.Duration
}

// named returns the keys with the given id, or all keys if id is empty.
func (s *keySet) named(id string) []jose.JSONWebKey {
	switch {
	case s == nil:
		return nil
	case id == "":
		return s.Keys
	}
	return s.Key(id)
}

// get returns the key set, nil if none was ever loaded. It reloads a set that is old, but
// does not wait for a load that another login has started.
func (c *keyCache) get() *keySet {
	set := c.current.Load()
	if set == nil || c.clock.Mono()-set.loaded < maxKeyAge || !c.loading.TryLock() {
		return set
	}
	defer c.loading.Unlock()
	return c.loadIfDue()
}

// reload reloads the key set, unless that was tried within reloadPause. It is called when no
// known key verifies a token, because the provider may have rotated its keys.
func (c *keyCache) reload() *keySet {
	c.loading.Lock()
	defer c.loading.Unlock()
	return c.loadIfDue()
}

// loadIfDue loads the key set unless a load was tried within reloadPause. The caller holds the
// mutex c.loading.
func (c *keyCache) loadIfDue() *keySet {
	if c.clock.Mono() >= c.nextTry {
		switch err := c.load(); {
		case err != nil:
			c.log.Warn("cannot load the OAuth key set; any keys loaded earlier stay in use", "error", err)
		case len(c.current.Load().Keys) == 0:
			c.log.Warn("the OAuth key set has no public signing key: all tokens are refused")
		}
		c.nextTry = c.clock.Mono() + reloadPause
	}
	return c.current.Load()
}

func (c *keyCache) load() error {
	ctx, cancel := context.WithTimeout(context.Background(), fetchTime)
	defer cancel()
	in, err := open(ctx, c.source)
	if err != nil {
		return err
	}
	defer in.Close()
	keys, err := readKeys(in)
	if err != nil {
		return fmt.Errorf("reading the key set: %w", err)
	}
	c.current.Store(&keySet{jose.JSONWebKeySet{Keys: keys}, c.clock.Mono()})
	return nil
}

func isURL(source string) bool {
	return strings.HasPrefix(source, "https://") || strings.HasPrefix(source, "http://")
}

func open(ctx context.Context, source string) (io.ReadCloser, error) {
	if !isURL(source) {
		return os.Open(strings.TrimPrefix(source, "file://"))
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, source, http.NoBody)
	if err != nil {
		return nil, err
	}
	r.Close = true
	// A redirect could lead away from TLS, or to a host that the operator did not name.
	client := http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	answer, err := client.Do(r)
	if err != nil {
		return nil, err
	}
	if answer.StatusCode != http.StatusOK {
		_ = answer.Body.Close()
		return nil, fmt.Errorf("%s answers %s", r.URL.Redacted(), answer.Status)
	}
	return answer.Body, nil
}

// readKeys returns the public signing keys of a set. It skips all others, as RFC 7517 §5 asks.
// A set without any is valid: the provider has withdrawn them all.
func readKeys(in io.Reader) ([]jose.JSONWebKey, error) {
	limited := &io.LimitedReader{R: in, N: maxKeySet + 1}
	text, err := textfile.Read(limited)
	if limited.N == 0 {
		return nil, fmt.Errorf("it is larger than %d bytes", maxKeySet)
	}
	if err != nil {
		return nil, err
	}
	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if err := json.Unmarshal(text, &set); err != nil {
		return nil, err
	}
	if set.Keys == nil {
		return nil, errors.New(`it has no list "keys"`)
	}
	var keys []jose.JSONWebKey
	for _, raw := range set.Keys {
		var k jose.JSONWebKey
		if k.UnmarshalJSON(raw) == nil && k.IsPublic() && (k.Use == "" || k.Use == "sig") {
			keys = append(keys, k)
		}
	}
	return keys, nil
}
