package bucket

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// Bucket stores objects by key. A key is a relative path with "/" between its parts; see
// CheckKey. All methods may be called concurrently, and may block until ctx ends.
type Bucket interface {
	// Put stores an object, or replaces it. The object is durable when Put returns nil, and
	// readers never see a part of it. A Put that has failed may still take effect later. The
	// data is not retained.
	Put(ctx context.Context, key string, data []byte) error
	// Get returns length bytes of an object, starting at offset; a negative length means all
	// the remaining bytes. It returns fewer bytes, or none, only if the object ends before the
	// range does. The caller owns the result. Error: ErrNotFound.
	Get(ctx context.Context, key string, offset, length int64) ([]byte, error)
	// Delete removes an object. A missing object is no error.
	Delete(ctx context.Context, key string) error
	// List calls each for every object whose key starts with prefix, in byte order of the keys.
	// It stops at the first error of each, and returns that error unchanged.
	List(ctx context.Context, prefix string, each func(Info) error) error
}

// Info describes an object.
type Info struct {
	Key      string
	Size     int64 // in bytes
	Modified time.Time
}

var (
	// ErrNotFound reports that the bucket exists and has no object with the key.
	ErrNotFound = errors.New("no such object")
	// ErrExists reports that Target.Upload has found an object with the key.
	ErrExists = errors.New("the object already exists")
	// ErrNoBucket reports that the bucket or the folder does not exist.
	ErrNoBucket = errors.New("the bucket does not exist")
	// ErrDenied reports missing or wrong credentials, or a missing permission.
	ErrDenied = errors.New("access to the bucket is denied")
	// ErrUnavailable reports any other failure. A later attempt may succeed.
	ErrUnavailable = errors.New("the bucket is unavailable")
	// ErrInvalid reports a URL, credentials, a key or a range that can never work.
	ErrInvalid = errors.New("invalid use of a bucket")
)

// Credentials say how a node signs its requests. A folder ignores them. Each cloud has its own key, so that a node
// can read from one while it moves to another. With the zero value, requests are anonymous.
type Credentials struct {
	// AccessKey and SecretKey are static keys for S3. SessionToken accompanies temporary ones.
	AccessKey, SecretKey, SessionToken string
	// AzureKey is a storage account's key in Base64, and GoogleKey the JSON file of a service account's key.
	AzureKey, GoogleKey string
	// Role uses the identity of the pod, the container or the instance at a store for which there is
	// no key. Nothing else makes a node contact a metadata address.
	Role bool
}

// Access says how a node reaches a store.
type Access struct {
	Credentials Credentials
	// NoDualStack chooses Amazon's hosts that have only IPv4 addresses, as private endpoints may require.
	NoDualStack bool
}

// Open returns the bucket at a URL. It does no I/O. Error: ErrInvalid.
//
//	file:///mnt/shared/polylog
//	s3://NAME/PREFIX?region=eu-west-1
//	s3://NAME/PREFIX?endpoint=http://127.0.0.1:8333
//	azblob://CONTAINER/PREFIX?account=NAME
//	gs://NAME/PREFIX
//
// The folder or the bucket must exist: a folder that is missing may be a volume that is not
// mounted.
func Open(rawURL string, a Access) (Bucket, error) { return open(rawURL, a, nil) }

// open sends all requests through transport, also those for credentials. If transport is nil, it uses a default.
func open(rawURL string, a Access, transport http.RoundTripper) (Bucket, error) {
	u, err := url.Parse(rawURL)
	if err != nil && strings.HasPrefix(rawURL, "file:") || err == nil && len(u.Scheme) == 1 { // such a scheme is a drive's letter
		return nil, errFolderURL
	}
	if err != nil { // the message would repeat the URL, which may contain a secret
		return nil, fmt.Errorf("%w: the URL cannot be parsed: %w", ErrInvalid, errors.Unwrap(err))
	}
	if u.User != nil {
		return nil, fmt.Errorf("%w: the URL must not contain credentials, because it is stored and shown", ErrInvalid)
	}
	switch u.Scheme {
	case "file":
		return openFolder(u)
	case "s3":
		return openS3(u, a, transport)
	case azureScheme, googleScheme:
		return openREST(u, &a.Credentials, transport)
	}
	return nil, fmt.Errorf("%w: the URL must start with s3://, azblob://, gs:// or file://", ErrInvalid)
}

const (
	azureScheme  = "azblob"
	googleScheme = "gs"
)

// AtAzureOrGoogle reports whether a URL names a bucket of those clouds' own APIs.
func AtAzureOrGoogle(rawURL string) bool {
	u, err := url.Parse(rawURL)
	return err == nil && (u.Scheme == azureScheme || u.Scheme == googleScheme)
}

// CheckKey returns ErrInvalid unless the key is valid in every kind of bucket. Its parts consist
// of ASCII letters, digits, "-", "_" and ".", and none is empty or starts with ".". No key may
// also be a folder of other keys; CheckKey cannot see that.
func CheckKey(key string) error {
	ok := len(key) <= maxKeyBytes
	for part := range strings.SplitSeq(key, "/") {
		ok = ok && part != "" && part[0] != '.' && !strings.ContainsFunc(part, forbiddenInKey)
	}
	if !ok {
		return fmt.Errorf("%w: %q is not a valid key", ErrInvalid, key)
	}
	return nil
}

func forbiddenInKey(r rune) bool {
	return !('a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' || r == '-' || r == '_' || r == '.')
}

// CheckPrefix returns ErrInvalid unless a valid key can start with the prefix.
func CheckPrefix(prefix string) error {
	if CheckKey(prefix+"x") != nil {
		return fmt.Errorf("%w: %q is not a valid prefix", ErrInvalid, prefix)
	}
	return nil
}

// CheckRange returns ErrInvalid unless Get accepts the key and the offset.
func CheckRange(key string, offset int64) error {
	if offset < 0 {
		return fmt.Errorf("%w: negative offset %d in %s", ErrInvalid, offset, key)
	}
	return CheckKey(key)
}
