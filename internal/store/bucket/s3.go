package bucket

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// s3 is a bucket of Amazon S3 or a compatible store.
type s3 struct {
	client *minio.Core
	name   string
	// prefix precedes every key. It is empty or ends with "/".
	prefix string
	// needsMD5 is set once the store has ignored or refused a CRC-32C.
	needsMD5 atomic.Bool
}

// openS3 sends all requests through transport, also those for a role's keys. If transport is nil,
// it uses the library's default.
func openS3(u *url.URL, a Access, transport http.RoundTripper) (Bucket, error) {
	b, err := newS3(u, a, transport, transport)
	if err != nil {
		return nil, err
	}
	return b, nil
}

// newS3 is openS3 with a transport of its own for a role's keys.
func newS3(u *url.URL, a Access, transport, roleTransport http.RoundTripper) (*s3, error) {
	b := &s3{name: u.Host}
	if err := s3utils.CheckValidBucketName(b.name); err != nil || strings.Contains(b.name, ":") {
		return nil, fmt.Errorf("%w: %q is not the name of a bucket; write s3://NAME/PREFIX, and add ?endpoint=URL for a store other than Amazon's",
			ErrInvalid, b.name)
	}
	var err error
	if b.prefix, err = keyPrefix(u); err != nil {
		return nil, err
	}
	host, o, err := s3Options(u)
	if err == nil && transport == nil {
		transport, err = minio.DefaultTransport(o.Secure)
	}
	if err == nil {
		o.Transport = transport
		o.Creds, err = a.Credentials.provider(cmp.Or(roleTransport, transport))
	}
	if err == nil {
		b.client, err = minio.NewCore(host, o)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	b.client.SetS3EnableDualstack(!a.NoDualStack)
	return b, nil
}

// s3Options returns the host and the options that the parameters of a URL name. Without a region,
// the client asks Amazon for the bucket's, and assumes us-east-1 at other stores.
func s3Options(u *url.URL) (host string, o *minio.Options, err error) {
	query, err := parameters(u, "endpoint", "region")
	if err != nil {
		return "", nil, err
	}
	o = &minio.Options{Secure: true, Region: query.Get("region"), MaxRetries: maxS3Attempts}
	if !query.Has("endpoint") {
		return "s3.amazonaws.com", o, nil
	}
	e, err := parseEndpoint(query.Get("endpoint"))
	if err != nil || strings.Trim(e.Path, "/") != "" {
		return "", nil, errors.New("the endpoint must be http://HOST[:PORT] or https://HOST[:PORT]")
	}
	o.Secure, o.Region = e.Scheme == "https", cmp.Or(o.Region, s3utils.GetRegionFromURL(*e), "us-east-1")
	return e.Host, o, nil
}

// provider returns the source of the keys that sign requests. It never searches for keys.
func (c *Credentials) provider(transport http.RoundTripper) (*credentials.Credentials, error) {
	switch {
	case c.Role && (c.AccessKey != "" || c.SecretKey != ""):
		return nil, errors.New("give either a role or keys, not both")
	case c.Role:
		return credentials.New(&role{credentials.IAM{Client: &http.Client{Transport: transport, Timeout: roleTimeout}}}), nil
	case (c.AccessKey == "") != (c.SecretKey == ""):
		return nil, errors.New("give both an access key and a secret key")
	}
	return credentials.NewStaticV4(c.AccessKey, c.SecretKey, c.SessionToken), nil
}

// errNoRole marks a failure to get the keys of a role.
var errNoRole = errors.New("cannot get the keys of this node's role")

// role marks the errors of the library's provider with errNoRole.
type role struct{ credentials.IAM }

func (r *role) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	v, err := r.IAM.RetrieveWithCredContext(cc)
	if err != nil {
		err = fmt.Errorf("%w: %w", errNoRole, err)
	}
	return v, err
}

// explain translates an error of the client, and names the operation and the object.
func (b *s3) explain(verb, key string, err error) error {
	if err == nil {
		return nil
	}
	kind := ErrUnavailable
	response, _ := errors.AsType[minio.ErrorResponse](err)
	switch {
	case response.Code == "NoSuchKey":
		kind = ErrNotFound
	case response.Code == "NoSuchBucket":
		kind = ErrNoBucket
	case response.StatusCode == http.StatusPreconditionFailed:
		kind = ErrExists
	case response.StatusCode == http.StatusForbidden, response.StatusCode == http.StatusUnauthorized, errors.Is(err, errNoRole),
		response.Code == "ExpiredToken", response.Code == "InvalidToken", response.Code == "AuthorizationHeaderMalformed":
		kind = ErrDenied
	}
	if response.Code != "" {
		err = fmt.Errorf("%s: %w", response.Code, err)
	}
	return fmt.Errorf("%s s3://%s/%s%s: %w: %w", verb, b.name, b.prefix, key, kind, err)
}

func (b *s3) Put(ctx context.Context, key string, data []byte) error {
	if err := CheckKey(key); err != nil {
		return err
	}
	content := io.NewSectionReader(inMemory{bytes.NewReader(data), data}, 0, int64(len(data)))
	return b.explain("writing", key, b.upload(ctx, key, content, nil, false))
}

// upload sends a CRC-32C, which a store that has verified it repeats in its response. Any other
// store gets all later objects with a Content-MD5 header. All stores verify that, but MD5 takes thirty
// times as long. The first object is sent again unless its ETag is its MD5, because replacing an object
// may need a further right. The signature covers either header, so the body needs no second hash. With
// onlyNew, the store is asked to refuse a key that exists.
func (b *s3) upload(ctx context.Context, key string, content *io.SectionReader, metadata map[string]string, onlyNew bool) error {
	whole := func() io.Reader { return io.NewSectionReader(content, 0, content.Size()) }
	put := func(contentMD5 string, headers map[string]string) (minio.UploadInfo, error) {
		maps.Copy(headers, metadata)
		o := minio.PutObjectOptions{DisableContentSha256: true, UserMetadata: headers}
		if onlyNew {
			o.SetMatchETagExcept("*")
		}
		return b.client.PutObject(ctx, b.name, b.prefix+key, whole(), content.Size(), contentMD5, "", o)
	}
	var storedETag string
	if !b.needsMD5.Load() {
		crc, err := checksumOf(content)
		if err != nil {
			return err
		}
		info, err := put("", map[string]string{minio.ChecksumCRC32C.Key(): crc.Encoded()})
		if err == nil && info.ChecksumCRC32C == crc.Encoded() || err != nil && !mayRefuseChecksum(err) {
			return err
		}
		if err == nil {
			b.needsMD5.Store(true)
			storedETag, onlyNew = info.ETag, false // the object that exists is this one
		}
	}
	sum := md5.New()
	if _, err := io.Copy(sum, whole()); err != nil {
		return err
	}
	if strings.EqualFold(storedETag, hex.EncodeToString(sum.Sum(nil))) {
		return nil
	}
	_, err := put(base64.StdEncoding.EncodeToString(sum.Sum(nil)), map[string]string{})
	if err == nil {
		b.needsMD5.Store(true)
	}
	return err
}

// checksumOf returns the CRC-32C of an object. One that is in memory is not copied for that.
func checksumOf(content *io.SectionReader) (minio.Checksum, error) {
	source, _, _ := content.Outer()
	if m, ok := source.(inMemory); ok {
		return minio.ChecksumCRC32C.ChecksumBytes(m.data), nil
	}
	return minio.ChecksumCRC32C.ChecksumReader(io.NewSectionReader(content, 0, content.Size()))
}

// inMemory is the whole content of an object.
type inMemory struct {
	io.ReaderAt
	data []byte
}

// mayRefuseChecksum reports whether an error of the client is one with which stores refuse a CRC-32C. It may
// err toward true, because MD5 is as safe.
func mayRefuseChecksum(err error) bool {
	status := minio.ToErrorResponse(err).StatusCode
	return status == http.StatusBadRequest || status == http.StatusNotImplemented
}

func (b *s3) Get(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	if err := CheckRange(key, offset); err != nil {
		return nil, err
	}
	var o minio.GetObjectOptions
	wanted := newByteRange(offset, length)
	if header := wanted.header(); header != "" {
		o.Set("Range", header)
	}
	body, info, header, err := b.client.GetObject(ctx, b.name, b.prefix+key, o)
	if minio.ToErrorResponse(err).StatusCode == http.StatusRequestedRangeNotSatisfiable { // the object ends before the offset
		return nil, nil
	}
	if err != nil {
		return nil, b.explain("reading", key, err)
	}
	defer body.Close()
	data, err := wanted.read(body, info.Size, header)
	return data, b.explain("reading", key, err)
}

func (b *s3) Delete(ctx context.Context, key string) error {
	if err := CheckKey(key); err != nil {
		return err
	}
	err := b.explain("deleting", key, b.client.RemoveObject(ctx, b.name, b.prefix+key, minio.RemoveObjectOptions{}))
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	return err
}

// List continues after the last key if a later page fails. The client does not repeat a request whose
// response broke off, and a listing of many pages might never succeed from the start.
func (b *s3) List(ctx context.Context, prefix string, each func(Info) error) error {
	if err := CheckPrefix(prefix); err != nil {
		return err
	}
	options := minio.ListObjectsOptions{Prefix: b.prefix + prefix, Recursive: true}
	for attempts := 1; ; attempts++ {
		var failure error
		for o := range b.client.ListObjectsIter(ctx, b.name, options) {
			failure = o.Err
			if failure != nil {
				break
			}
			options.StartAfter, attempts = o.Key, 1
			// Other programs may have added keys, such as markers for folders.
			if key, ok := strings.CutPrefix(o.Key, b.prefix); ok && CheckKey(key) == nil {
				if err := each(Info{Key: key, Size: o.Size, Modified: o.LastModified}); err != nil {
					return err
				}
			}
		}
		if failure == nil {
			failure = ctx.Err() // the iterator ends silently if the context does
		}
		err := b.explain("listing", prefix, failure)
		if !transient(err) || ctx.Err() != nil || options.StartAfter == "" || attempts == maxS3Attempts {
			return err
		}
	}
}
