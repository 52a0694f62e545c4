package bucket

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"

	"github.com/minio/minio-go/v7"
)

// tagHeader is the user metadata that holds an Upload's Tag.
const tagHeader = "Polylog-Tag"

// Target is a bucket of S3 that receives files for other programs to read, such as a connector's.
// Unlike a Bucket's, its keys may be any text that S3 allows, and its objects need not fit in
// memory. All methods may be called concurrently, and fail with the package's errors.
type Target struct {
	s3  *s3
	log *slog.Logger
	// unconditional is set once the store has refused a conditional write.
	unconditional atomic.Bool
}

// TargetOptions say where a Target is.
type TargetOptions struct {
	Name string
	// Endpoint is http://HOST[:PORT] or https://HOST[:PORT]; empty means Amazon's. Region may be empty.
	Endpoint, Region string
	Credentials      Credentials
	// NoDualStack is as in Access.
	NoDualStack bool
	// Transport carries all requests but those for a role's keys.
	Transport http.RoundTripper
	// Logger defaults to discarding.
	Logger *slog.Logger
}

// OpenTarget does no I/O. Error: ErrInvalid.
func OpenTarget(o TargetOptions) (*Target, error) {
	query := url.Values{"region": {o.Region}}
	if o.Endpoint != "" {
		query.Set("endpoint", o.Endpoint)
	}
	b, err := newS3(&url.URL{Host: o.Name, RawQuery: query.Encode()}, Access{o.Credentials, o.NoDualStack}, o.Transport, http.DefaultTransport)
	if err != nil {
		return nil, err
	}
	return &Target{s3: b, log: cmp.Or(o.Logger, slog.New(slog.DiscardHandler))}, nil
}

// Upload is an object to store.
type Upload struct {
	Key string
	// Tag is ASCII text that is stored with the object, by which its writer can recognize it.
	Tag     string
	Content *io.SectionReader
}

// Upload stores an object of at most 5 GiB. Readers never see a part of it. An Upload that has failed
// may still take effect later. If the key exists, perhaps from an earlier attempt of the same call, it
// fails with ErrExists; only a store without conditional writes replaces the object.
func (t *Target) Upload(ctx context.Context, u Upload) error {
	metadata, conditional := map[string]string{tagHeader: u.Tag}, !t.unconditional.Load()
	err := t.s3.upload(ctx, u.Key, u.Content, metadata, conditional)
	if refusal := minio.ToErrorResponse(err); conditional && refusesCondition(&refusal) {
		err = t.s3.upload(ctx, u.Key, u.Content, metadata, false)
		if err == nil && !t.unconditional.Swap(true) {
			t.log.Warn("the store refuses conditional writes, so two uploads of one name at the same moment can replace each other",
				"bucket", t.s3.name, "code", refusal.Code, "error", refusal.Message)
		}
	}
	return t.s3.explain("writing", u.Key, err)
}

// refusesCondition reports whether a response can mean that the store does not support If-None-Match. The status 400
// alone does not: S3 also uses it for a timeout, a damaged body and an expired token.
func refusesCondition(r *minio.ErrorResponse) bool {
	switch r.Code {
	case "NotImplemented", "NotSupported", "UnsupportedHeader", "UnsupportedArgument",
		"UnsupportedOperation", "InvalidArgument", "InvalidRequest":
		return true
	}
	return r.StatusCode == http.StatusNotImplemented ||
		r.StatusCode == http.StatusBadRequest && strings.Contains(strings.ToLower(r.Message), "if-none-match")
}

// Tag returns an object's tag, or "" if it has none or does not exist.
func (t *Target) Tag(ctx context.Context, key string) (string, error) {
	info, err := t.s3.client.StatObject(ctx, t.s3.name, key, minio.StatObjectOptions{})
	err = t.s3.explain("looking for", key, err)
	if errors.Is(err, ErrNotFound) {
		return "", nil
	}
	return info.UserMetadata[tagHeader], err
}

// Check lists one object, to show that the bucket exists and accepts the credentials.
func (t *Target) Check(ctx context.Context, prefix string) error {
	for o := range t.s3.client.ListObjectsIter(ctx, t.s3.name, minio.ListObjectsOptions{Prefix: prefix, MaxKeys: 1}) {
		return t.s3.explain("listing", prefix, o.Err)
	}
	return t.s3.explain("listing", prefix, ctx.Err())
}

// List calls each with the key of every object that starts with prefix, in byte order.
func (t *Target) List(ctx context.Context, prefix string, each func(key string)) error {
	for o := range t.s3.client.ListObjectsIter(ctx, t.s3.name, minio.ListObjectsOptions{Prefix: prefix, Recursive: true}) {
		if o.Err != nil {
			return t.s3.explain("listing", prefix, o.Err)
		}
		each(o.Key)
	}
	return t.s3.explain("listing", prefix, ctx.Err()) // the iterator ends silently if the context does
}
