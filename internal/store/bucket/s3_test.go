package bucket_test

import (
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/store/bucket"
	"github.com/polylog-mq/polylog/internal/testkit/buckettest"
)

// mockS3 serves the bucket "logs" on loopback, and the keys of a role at /role. It checks the
// access key and the checksums, but no signatures.
type mockS3 struct {
	t       *testing.T
	server  *httptest.Server
	objects *buckettest.Memory
	// roleRequests counts the requests for the role's keys.
	roleRequests atomic.Int32
}

const crcHeader = "X-Amz-Checksum-Crc32c"

var staticKeys = bucket.Credentials{AccessKey: "good", SecretKey: "secret"}

// startS3 starts a mock. If intercept is not nil, it sees each request first, and reports
// whether it has responded.
func startS3(t *testing.T, intercept func(http.ResponseWriter, *http.Request) bool) *mockS3 {
	m := &mockS3{t: t, objects: buckettest.NewMemory(nil)}
	m.server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if intercept == nil || !intercept(w, r) {
			m.serve(w, r)
		}
	}))
	t.Cleanup(m.server.Close)
	// A role's keys come from the mock, whatever the environment of the test says.
	for _, name := range []string{
		"AWS_WEB_IDENTITY_TOKEN_FILE",
		"AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
		"AWS_CONTAINER_AUTHORIZATION_TOKEN",
		"AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
	} {
		t.Setenv(name, "")
	}
	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", m.server.URL+"/role")
	return m
}

// RoundTrip refuses every request that is not for the mock, before anything is sent.
func (m *mockS3) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Host != m.server.Listener.Addr().String() {
		m.t.Errorf("a request for %s", r.URL)
		return nil, errors.New("not the mock")
	}
	return m.server.Client().Transport.RoundTrip(r)
}

func (m *mockS3) open(location string, c bucket.Credentials) bucket.Bucket {
	m.t.Helper()
	b, err := bucket.OpenThrough("s3://"+location+"?endpoint="+m.server.URL, bucket.Access{Credentials: c}, m)
	if err != nil {
		m.t.Fatal(err)
	}
	return b
}

func refuse(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>refused</Message></Error>", code)
}

func (m *mockS3) serve(w http.ResponseWriter, r *http.Request) {
	name, key, _ := strings.Cut(r.URL.Path[1:], "/")
	body, _ := io.ReadAll(r.Body)
	sum, crc := md5.Sum(body), binary.BigEndian.AppendUint32(nil, crc32.Checksum(body, crc32.MakeTable(crc32.Castagnoli)))
	switch {
	case name == "role":
		m.roleRequests.Add(1)
		fmt.Fprint(w, `{"AccessKeyId":"good","SecretAccessKey":"secret","Token":"token","Expiration":"2100-01-01T00:00:00Z"}`)
	case !strings.Contains(r.Header.Get("Authorization"), "Credential=good/"):
		refuse(w, http.StatusForbidden, "InvalidAccessKeyId")
	case name != "logs":
		refuse(w, http.StatusNotFound, "NoSuchBucket")
	case key == "":
		m.list(w, r)
	case r.Method == http.MethodPut && r.Header.Get("Content-MD5") != base64.StdEncoding.EncodeToString(sum[:]) &&
		r.Header.Get(crcHeader) != base64.StdEncoding.EncodeToString(crc):
		refuse(w, http.StatusBadRequest, "BadDigest")
	case r.Method == http.MethodPut:
		w.Header().Set(crcHeader, r.Header.Get(crcHeader))
		m.objects.Put(r.Context(), key, body)
	case r.Method == http.MethodDelete:
		m.objects.Delete(r.Context(), key)
		w.WriteHeader(http.StatusNoContent)
	default:
		if data, err := m.objects.Get(r.Context(), key, 0, -1); err != nil {
			refuse(w, http.StatusNotFound, "NoSuchKey")
		} else {
			http.ServeContent(w, r, "", time.Unix(1e9, 0), bytes.NewReader(data))
		}
	}
}

// list returns one key per page.
func (m *mockS3) list(w http.ResponseWriter, r *http.Request) {
	fmt.Fprint(w, "<ListBucketResult>")
	m.objects.List(r.Context(), r.FormValue("prefix"), func(i bucket.Info) error {
		if i.Key <= r.FormValue("continuation-token") {
			return nil
		}
		fmt.Fprintf(w, "<IsTruncated>true</IsTruncated><NextContinuationToken>%s</NextContinuationToken>", i.Key)
		fmt.Fprintf(w, "<Contents><Key>%s</Key><Size>%d</Size></Contents>", i.Key, i.Size)
		return io.EOF
	})
	fmt.Fprint(w, "</ListBucketResult>")
}

func TestS3(t *testing.T) {
	for _, location := range []string{"logs", "logs/some/prefix/"} {
		buckettest.Conformance(t, func(t *testing.T) bucket.Bucket { return startS3(t, nil).open(location, staticKeys) })
	}
}

func TestS3FallsBackToMD5(t *testing.T) {
	for name, c := range map[string]struct {
		// status answers a request with a CRC, unless it is 0.
		status int
		want   string
	}{
		"verified": {0, "cc"},
		"ignored":  {http.StatusOK, "cmm"},
		"invalid":  {http.StatusBadRequest, "cmm"},
		"unknown":  {http.StatusNotImplemented, "cmm"},
	} {
		checksums := make(chan string, 4)
		m := startS3(t, func(w http.ResponseWriter, r *http.Request) bool {
			if r.Header.Get(crcHeader) == "" {
				checksums <- "m"
				return false
			}
			checksums <- "c"
			if c.status != 0 {
				refuse(w, c.status, "InvalidArgument")
			}
			return c.status != 0
		})
		b, got := m.open("logs", staticKeys), ""
		err := errors.Join(b.Put(t.Context(), "a", []byte("one")), b.Put(t.Context(), "b", []byte("two")))
		for len(checksums) > 0 {
			got += <-checksums
		}
		if err != nil || got != c.want || len(m.objects.Keys()) != 2 {
			t.Errorf("%s: the requests are %q, want %q; the bucket has %v: %v", name, got, c.want, m.objects.Keys(), err)
		}
	}
}

// Google's S3 API ignores the CRC-32C, and needs the right to delete for replacing an object.
func TestS3ReplacesNoObjectThatItsETagConfirms(t *testing.T) {
	var uploads atomic.Int32
	m := startS3(t, func(w http.ResponseWriter, r *http.Request) bool {
		uploads.Add(1)
		if r.Header.Get(crcHeader) == "" {
			return false
		}
		body, _ := io.ReadAll(r.Body)
		w.Header().Set("ETag", fmt.Sprintf(`"%x"`, md5.Sum(body)))
		return true
	})
	b := m.open("logs", staticKeys)
	err := errors.Join(b.Put(t.Context(), "a", []byte("one")), b.Put(t.Context(), "b", []byte("two")))
	if err != nil || uploads.Load() != 2 || !slices.Equal(m.objects.Keys(), []string{"b"}) {
		t.Errorf("%d uploads, of which %v had an MD5: %v", uploads.Load(), m.objects.Keys(), err)
	}
}

func TestS3NamesTheCause(t *testing.T) {
	m := startS3(t, nil)
	buckettest.AllFail(t.Context(), t, m.open("other", staticKeys), "a", bucket.ErrNoBucket)
	wrong := m.open("logs/prefix", bucket.Credentials{AccessKey: "bad", SecretKey: "secret"})
	buckettest.AllFail(t.Context(), t, wrong, "a", bucket.ErrDenied)
	const want = "writing s3://logs/prefix/a: access to the bucket is denied: InvalidAccessKeyId: refused"
	if err := wrong.Put(t.Context(), "a", nil); err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestS3UsesRoleOnlyIfTold(t *testing.T) {
	m := startS3(t, nil)
	buckettest.AllFail(t.Context(), t, m.open("logs", bucket.Credentials{}), "a", bucket.ErrDenied)
	if err := m.open("logs", staticKeys).Put(t.Context(), "a", nil); err != nil || m.roleRequests.Load() != 0 {
		t.Fatalf("without a role: %v, and %d requests for its keys", err, m.roleRequests.Load())
	}
	if err := m.open("logs", bucket.Credentials{Role: true}).Put(t.Context(), "a", nil); err != nil || m.roleRequests.Load() != 1 {
		t.Errorf("with a role: %v, and %d requests for its keys", err, m.roleRequests.Load())
	}
}

func TestS3WithoutRole(t *testing.T) {
	m := startS3(t, func(w http.ResponseWriter, r *http.Request) bool {
		http.NotFound(w, r)
		return true
	})
	buckettest.AllFail(t.Context(), t, m.open("logs", bucket.Credentials{Role: true}), "a", bucket.ErrDenied)
}

// A response with the wrong bytes must not pass for a short object.
func TestS3BadResponses(t *testing.T) {
	m := startS3(t, func(w http.ResponseWriter, r *http.Request) bool {
		w.Header().Set("Last-Modified", time.Unix(1e9, 0).UTC().Format(http.TimeFormat))
		if strings.HasSuffix(r.URL.Path, "/cut") {
			w.Header().Set("Content-Length", "100")
		}
		fmt.Fprint(w, "0123456789")
		return true
	})
	for key, offset := range map[string]int64{"cut": 0, "range-ignored": 5} {
		if got, err := m.open("logs", staticKeys).Get(t.Context(), key, offset, 50); !errors.Is(err, bucket.ErrUnavailable) {
			t.Errorf("%s: %q, %v", key, got, err)
		}
	}
}
