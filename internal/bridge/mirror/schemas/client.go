// Package schemas copies a schema registry with its ids, through Confluent's REST API. It copies
// versions, their soft deletion and the compatibility settings. It never deletes permanently, since
// copied records may still name the schema.
package schemas

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/broker/registry"
)

const (
	requestTimeout = 30 * time.Second
	// maxResponseBytes leaves room for the largest schema, and for the longest list of subjects.
	maxResponseBytes = 16 << 20
	// maxSubjects ends the listing of a source that invents names.
	maxSubjects = 1 << 20
	// maxReferenceDepth ends the recursion for a source that invents references.
	maxReferenceDepth = 100
)

// Address says where a registry is and how to log in. It is stored as JSON, and holds secrets.
type Address struct {
	URL      string      `json:"url"`
	TLS      *source.TLS `json:"tls,omitempty"`
	User     string      `json:"user,omitempty"`
	Password string      `json:"password,omitempty"`
	// PasswordFrom is a reference to a secret, in place of Password. New gets it resolved.
	PasswordFrom string `json:"password_from,omitempty"`
}

// Copier copies from one registry. Its methods block, and must not be called concurrently.
type Copier struct {
	from   *Address
	client *http.Client
	into   registry.Tenant
	// visited holds the versions that were copied or are being copied, which ends a cycle of references.
	visited map[versionKey]bool
}

// New returns a copier that owns the transport. An error means that the address is invalid.
func New(from *Address, transport *http.Transport, into registry.Tenant) (*Copier, error) {
	u, err := url.Parse(from.URL)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil || u.RawQuery != "" || u.Fragment != "" {
		return nil, errors.New("the registry's URL must start with http:// or https://, and have no login or query")
	}
	if transport.TLSClientConfig, err = from.TLS.Config(); err != nil {
		return nil, fmt.Errorf("the registry: %w", err)
	}
	client := &http.Client{
		Transport: transport, Timeout: requestTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return &Copier{from, client, into, map[versionKey]bool{}}, nil
}

// Close closes the connections.
func (c *Copier) Close() { c.client.CloseIdleConnections() }

var errNotFound = errors.New("404 Not Found")

// get decodes the response to a request. Errors do not quote the body, which need not be a registry's.
func (c *Copier) get(ctx context.Context, path string, into any) (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("the source's registry: GET %s: %w", path, err)
		}
	}()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(c.from.URL, "/")+path, nil)
	if err != nil {
		return err
	}
	if c.from.User != "" {
		req.SetBasicAuth(c.from.User, c.from.Password)
	}
	resp, err := c.client.Do(req)
	if err != nil {
		return errors.Unwrap(err) // the url.Error repeats the path
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
	switch {
	case resp.StatusCode == http.StatusNotFound:
		return errNotFound
	case resp.StatusCode != http.StatusOK:
		return fmt.Errorf("%d %s", resp.StatusCode, http.StatusText(resp.StatusCode))
	case err == nil && json.Unmarshal(body, into) != nil:
		return errors.New("the response is not that of a schema registry")
	}
	return err
}

// getOptional is like get, but succeeds if the object does not exist.
func (c *Copier) getOptional(ctx context.Context, path string, into any) error {
	if err := c.get(ctx, path, into); !errors.Is(err, errNotFound) {
		return err
	}
	return nil
}
