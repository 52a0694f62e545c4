package bucket

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/polylog-mq/polylog/internal/lib/clock"
)

// restBucket is a bucket of Azure or Google. It has what their HTTP APIs share: retries, ranges and paging.
type restBucket struct {
	api    restAPI
	client *http.Client
	// location is the bucket's URL without the prefix, for messages. prefix is as in s3.
	location, prefix string
}

// restAPI is the part of a restBucket in which the clouds differ. Names include the bucket's prefix.
type restAPI interface {
	// put returns a request with a checksum that the store verifies.
	put(name string, data []byte) restRequest
	get(name string) restRequest
	remove(name string) restRequest
	// list returns the request for a page; the first has the token "".
	list(prefix, token string) restRequest
	// parsePage returns a page's objects, and the next page's token unless it was the last. A page may be empty.
	parsePage(body []byte) (objects []Info, next string, err error)
	// authorize adds the credentials to a request that is otherwise complete.
	authorize(r *http.Request) error
	// refusal translates a response that is no success into an error that matches one of the package's.
	refusal(ctx context.Context, r *http.Response, body []byte) error
}

// restRequest can be sent several times.
type restRequest struct {
	method, url string
	header      http.Header
	// body is in parts, so that an object need not be copied into its envelope.
	body [][]byte
	// success is the status with which the store confirms the request. A read of a range may also get 206 or 416.
	success int
}

func openREST(u *url.URL, c *Credentials, transport http.RoundTripper) (Bucket, error) {
	prefix, err := keyPrefix(u)
	if err != nil {
		return nil, err
	}
	if transport == nil {
		// As for S3, it has time limits, and does not decompress objects.
		if transport, err = minio.DefaultTransport(true); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
		}
	}
	// A redirect would turn an upload into a GET, whose success means nothing.
	stay := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	b := &restBucket{client: &http.Client{Transport: transport, CheckRedirect: stay}, location: u.Scheme + "://" + u.Host, prefix: prefix}
	if u.Scheme == azureScheme {
		b.api, err = openAzure(u, c, b.client)
	} else {
		b.api, err = openGoogle(u, c, b)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	return b, nil
}

// call sends a request until it succeeds, and passes the response to read, which may be nil.
func (b *restBucket) call(ctx context.Context, verb, key string, q restRequest, read func(*http.Response) error) error {
	err := Retry{Clock: clock.System(), For: restRetry}.Do(ctx, func() error { return b.attempt(ctx, q, read) })
	if err != nil {
		return fmt.Errorf("%s %s/%s%s: %w", verb, b.location, b.prefix, key, err)
	}
	return nil
}

func (b *restBucket) attempt(ctx context.Context, q restRequest, read func(*http.Response) error) error {
	request, err := q.build(ctx)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	if err := b.api.authorize(request); ctx.Err() != nil {
		return fmt.Errorf("%w: %w", ErrUnavailable, ctx.Err())
	} else if err != nil {
		return err
	}
	response, err := b.client.Do(request)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	defer response.Body.Close()
	status := response.StatusCode
	ofRange := q.header.Get("Range") != "" && (status == http.StatusPartialContent || status == http.StatusRequestedRangeNotSatisfiable)
	if status != q.success && !ofRange {
		body, _ := io.ReadAll(io.LimitReader(response.Body, maxRefusalBytes)) // the status is reported without it
		return b.api.refusal(ctx, response, body)
	}
	if read != nil {
		if err := read(response); err != nil {
			return fmt.Errorf("%w: %w", ErrUnavailable, err)
		}
	}
	_, _ = io.CopyN(io.Discard, response.Body, maxRefusalBytes) // only so that the connection can be reused
	return nil
}

func (q *restRequest) build(ctx context.Context) (*http.Request, error) {
	r, err := http.NewRequestWithContext(ctx, q.method, q.url, http.NoBody)
	if err != nil {
		return nil, err
	}
	maps.Copy(r.Header, q.header)
	var parts []io.Reader
	for _, part := range q.body {
		parts = append(parts, bytes.NewReader(part))
		r.ContentLength += int64(len(part))
	}
	if r.ContentLength > 0 {
		r.Body = io.NopCloser(io.MultiReader(parts...))
	}
	return r, nil
}

func (b *restBucket) Put(ctx context.Context, key string, data []byte) error {
	if err := CheckKey(key); err != nil {
		return err
	}
	return b.call(ctx, "writing", key, b.api.put(b.prefix+key, data), nil)
}

func (b *restBucket) Get(ctx context.Context, key string, offset, length int64) (data []byte, err error) {
	if err := CheckRange(key, offset); err != nil {
		return nil, err
	}
	q, wanted := b.api.get(b.prefix+key), newByteRange(offset, length)
	if header := wanted.header(); header != "" {
		q.header = http.Header{"Range": {header}}
	}
	err = b.call(ctx, "reading", key, q, func(r *http.Response) (err error) {
		if r.StatusCode != http.StatusRequestedRangeNotSatisfiable { // otherwise the object ends before the offset
			data, err = wanted.read(r.Body, r.ContentLength, r.Header)
		}
		return err
	})
	return data, err
}

func (b *restBucket) Delete(ctx context.Context, key string) error {
	if err := CheckKey(key); err != nil {
		return err
	}
	err := b.call(ctx, "deleting", key, b.api.remove(b.prefix+key), nil)
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	return err
}

func (b *restBucket) List(ctx context.Context, prefix string, each func(Info) error) error {
	if err := CheckPrefix(prefix); err != nil {
		return err
	}
	var token, last string
	for {
		objects, next, err := b.page(ctx, prefix, token)
		if err != nil {
			return err
		}
		for _, o := range objects {
			// Other programs may have added keys, such as markers for folders.
			key, ok := strings.CutPrefix(o.Key, b.prefix)
			if !ok || CheckKey(key) != nil {
				continue
			}
			if key <= last { // Azure sorts "/" first in an account with a hierarchical namespace
				return fmt.Errorf("listing %s/%s%s: %w: the store lists %s after %s", b.location, b.prefix, prefix, ErrInvalid, key, last)
			}
			o.Key, last = key, key
			if err := each(o); err != nil {
				return err
			}
		}
		if next == "" {
			return nil
		}
		token = next
	}
}

func (b *restBucket) page(ctx context.Context, prefix, token string) (objects []Info, next string, err error) {
	err = b.call(ctx, "listing", prefix, b.api.list(b.prefix+prefix, token), func(r *http.Response) error {
		body, err := io.ReadAll(io.LimitReader(r.Body, maxPageBytes))
		if err == nil {
			objects, next, err = b.api.parsePage(body)
		}
		if err == nil && next != "" && next == token {
			err = errors.New("the store returns the same page again")
		}
		return err
	})
	return objects, next, err
}

// refusalKind returns the error for a status that means the same in both clouds.
func refusalKind(status int) error {
	if status == http.StatusUnauthorized || status == http.StatusForbidden {
		return ErrDenied
	}
	return ErrUnavailable
}

// noToken returns the error for a failure to get an access token. The libraries' messages have several lines.
func noToken(err error) error {
	return fmt.Errorf("%w: %w: %s", ErrDenied, errNoToken, strings.Join(strings.Fields(err.Error()), " "))
}

// errNoToken is errNoRole for Azure and Google.
var errNoToken = errors.New("cannot get an access token")

// endpointOr returns the URL that the parameter endpoint names, without a final "/", or else the standard one.
func endpointOr(query url.Values, standard string) (string, error) {
	if !query.Has("endpoint") {
		return standard, nil
	}
	e, err := parseEndpoint(query.Get("endpoint"))
	if err != nil || e.RawQuery != "" || e.Fragment != "" {
		return "", errors.New("the endpoint must be http://HOST[:PORT][/PATH] or https://HOST[:PORT][/PATH]")
	}
	return strings.TrimRight(e.String(), "/"), nil
}
