package polylog

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Names reports whether an address is that of a Polylog's HTTP port, and not of a Kafka listener.
func Names(a *source.Address) bool {
	return slices.ContainsFunc(a.Servers, func(s string) bool { return strings.Contains(s, "://") })
}

// client sends requests to the source's nodes. It stays with one node until a request fails.
type client struct {
	source.Identity
	http           *http.Client
	servers        []string
	user, password string
	current        atomic.Uint32
}

func newClient(a *source.Address, t *http.Transport) (_ *client, err error) {
	c := &client{user: a.User, password: a.Password}
	c.Expected = a.Cluster
	for _, server := range a.Servers {
		u, err := url.Parse(server)
		if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" || u.User != nil || u.RawQuery != "" || u.Fragment != "" {
			return nil, errors.New("each address of another Polylog must look like https://host:15672")
		}
		if u.Scheme == "http" && a.TLS != nil {
			return nil, fmt.Errorf("%s would not use the settings for TLS: write https://", server)
		}
		c.servers = append(c.servers, strings.TrimSuffix(server, "/"))
	}
	if t.TLSClientConfig, err = a.TLS.Config(); err != nil {
		return nil, err
	}
	t.DisableCompression = true
	c.http = &http.Client{
		Transport:     t,
		Timeout:       requestTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return c, nil
}

// do sends a request for a path below /v1/mirror/ to one node after the other, and returns the first response.
func (c *client) do(ctx context.Context, method, path string, body []byte) (response []byte, err error) {
	for range c.servers {
		at := c.current.Load()
		server := c.servers[int(at)%len(c.servers)]
		response, err = c.doAt(ctx, method, server+"/v1/mirror/"+path, body)
		if err == nil {
			return response, nil
		}
		err = fmt.Errorf("asking %s: %w", server, err)
		if errors.Is(err, access.ErrDenied) || ctx.Err() != nil {
			break
		}
		c.current.CompareAndSwap(at, at+1)
	}
	return nil, err
}

func (c *client) doAt(ctx context.Context, method, address string, body []byte) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, method, address, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", MediaType)
	if c.user != "" {
		req.SetBasicAuth(c.user, c.password)
	} else if c.password != "" {
		req.Header.Set("Authorization", "Bearer "+c.password)
	}
	res, err := c.http.Do(req)
	if failure, ok := errors.AsType[*url.Error](err); ok {
		return nil, failure.Err
	} else if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return nil, failureOf(res)
	}
	if err := c.Check(res.Header.Get(ClusterHeader)); err != nil {
		return nil, err
	}
	var content bytes.Buffer
	content.Grow(int(min(max(res.ContentLength, 0), 2*maxFetchBytes)) + bytes.MinRead)
	if _, err := content.ReadFrom(http.MaxBytesReader(nil, res.Body, maxResponseBytes)); err != nil {
		return nil, fmt.Errorf("reading the response: %w", err)
	}
	return content.Bytes(), nil
}

// failureOf returns the error for a response that is no success.
func failureOf(res *http.Response) error {
	var failure struct {
		Error string `json:"error"`
	}
	_ = json.NewDecoder(io.LimitReader(res.Body, 4<<10)).Decode(&failure) // the status says enough
	switch res.StatusCode {
	case http.StatusUnauthorized, http.StatusForbidden:
		return fmt.Errorf("%w: a mirror must log in as an administrator of the source: %q", access.ErrDenied, failure.Error)
	case http.StatusNotFound, http.StatusMethodNotAllowed:
		return errors.New("this is not the HTTP port of a Polylog that can be mirrored")
	}
	return fmt.Errorf("status %d: %q", res.StatusCode, failure.Error)
}

// ask sends a list, and returns the list in the response.
func ask[Q, R any](
	ctx context.Context,
	c *client,
	what string,
	list []Q,
	asked func(*codec.Fields, *Q),
	answered func(*codec.Fields, *R),
) ([]R, error) {
	response, err := c.do(ctx, http.MethodPost, what, encode(list, asked))
	if err != nil {
		return nil, err
	}
	return decode(response, len(response), answered)
}

// askEach is ask for a response with one element for each of the request. It sends limit of them at a time.
func askEach[Q, R any](
	ctx context.Context, c *client, what string, list []Q, limit int, asked func(*codec.Fields, *Q), answered func(*codec.Fields, *R),
) (all []R, err error) {
	for part := range slices.Chunk(list, limit) {
		results, err := ask(ctx, c, what, part, asked, answered)
		if err == nil && len(results) != len(part) {
			err = fmt.Errorf("the source has sent %d results for %d questions", len(results), len(part))
		}
		if err != nil {
			return nil, err
		}
		all = append(all, results...)
	}
	return all, nil
}
