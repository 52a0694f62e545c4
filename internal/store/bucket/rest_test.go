package bucket_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/polylog-mq/polylog/internal/store/bucket"
	"github.com/polylog-mq/polylog/internal/testkit/buckettest"
)

// cloud is a mock of Azure or Google on loopback, with the bucket "logs" and the service that issues tokens.
// The emulators of test/tiers check what a mock cannot, such as signatures.
type cloud struct {
	t       *testing.T
	server  *httptest.Server
	objects *buckettest.Memory
	// url returns the URL of a bucket with a prefix, and key has credentials that the mock accepts.
	url func(location string) string
	key bucket.Credentials
	// tokens counts the tokens that were issued.
	tokens atomic.Int32
}

// interceptor sees each request first, and reports whether it has responded.
type interceptor func(http.ResponseWriter, *http.Request) bool

var clouds = map[string]func(*testing.T, interceptor) *cloud{"azure": startAzure, "google": startGoogle}

// startCloud starts a mock whose serve function gets the requests that intercept, which may be nil, leaves.
func startCloud(
	t *testing.T,
	start func(http.Handler) *httptest.Server,
	intercept interceptor,
	serve func(*cloud, http.ResponseWriter, *http.Request),
) *cloud {
	c := &cloud{t: t, objects: buckettest.NewMemory(nil)}
	c.server = start(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if intercept == nil || !intercept(w, r) {
			serve(c, w, r)
		}
	}))
	t.Cleanup(c.server.Close)
	return c
}

// RoundTrip refuses every request that is not for the mock, before anything is sent.
func (c *cloud) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Host != c.server.Listener.Addr().String() {
		c.t.Errorf("a request for %s", r.URL)
		return nil, errors.New("not the mock")
	}
	return c.server.Client().Transport.RoundTrip(r)
}

func (c *cloud) open(location string, credentials bucket.Credentials) bucket.Bucket {
	c.t.Helper()
	b, err := bucket.OpenThrough(c.url(location), bucket.Access{Credentials: credentials}, c)
	if err != nil {
		c.t.Fatal(err)
	}
	return b
}

func (c *cloud) issueToken(w http.ResponseWriter) {
	c.tokens.Add(1)
	w.Header().Set("Content-Type", "application/json")
	fmt.Fprint(w, `{"access_token":"good","token_type":"Bearer","expires_in":3600}`)
}

// page returns at most one object and the next page's token. The first page is empty, as both clouds allow.
func (c *cloud) page(r *http.Request, token string) (objects []bucket.Info, next string) {
	if token == "" {
		return nil, "after:"
	}
	c.objects.List(r.Context(), r.FormValue("prefix"), func(i bucket.Info) error {
		if i.Key <= strings.TrimPrefix(token, "after:") {
			return nil
		}
		objects, next = []bucket.Info{i}, "after:"+i.Key
		return io.EOF
	})
	return objects, next
}

func forEachCloud(t *testing.T, test func(t *testing.T, start func(interceptor) *cloud)) {
	for name, start := range clouds {
		t.Run(name, func(t *testing.T) { test(t, func(i interceptor) *cloud { return start(t, i) }) })
	}
}

func TestClouds(t *testing.T) {
	for name, start := range clouds {
		for _, location := range []string{"logs", "logs/some/prefix/"} {
			t.Run(name, func(t *testing.T) {
				buckettest.Conformance(t, func(t *testing.T) bucket.Bucket {
					c := start(t, nil)
					return c.open(location, c.key)
				})
			})
		}
	}
}

func TestCloudsNameTheCause(t *testing.T) {
	forEachCloud(t, func(t *testing.T, start func(interceptor) *cloud) {
		c := start(nil)
		buckettest.AllFail(t.Context(), t, c.open("other", c.key), "a", bucket.ErrNoBucket)
		c = start(func(w http.ResponseWriter, _ *http.Request) bool {
			w.WriteHeader(http.StatusForbidden)
			return true
		})
		buckettest.AllFail(t.Context(), t, c.open("logs", c.key), "a", bucket.ErrDenied)
	})
}

func TestCloudsUseARoleOnlyIfTold(t *testing.T) {
	forEachCloud(t, func(t *testing.T, start func(interceptor) *cloud) {
		c := start(nil)
		b, err := bucket.OpenThrough(c.url("logs"), bucket.Access{}, c)
		if err == nil {
			err = b.Put(t.Context(), "a", nil)
		}
		if err == nil || c.tokens.Load() != 0 {
			t.Fatalf("without credentials: %v, and %d tokens", err, c.tokens.Load())
		}
		b = c.open("logs", bucket.Credentials{Role: true})
		if err := errors.Join(b.Put(t.Context(), "a", nil), b.Delete(t.Context(), "a")); err != nil || c.tokens.Load() != 1 {
			t.Errorf("with a role: %v, and %d tokens", err, c.tokens.Load())
		}
	})
}

// A pod can start before the service that issues its tokens.
func TestCloudsAskForATokenAgain(t *testing.T) {
	forEachCloud(t, func(t *testing.T, start func(interceptor) *cloud) {
		var works atomic.Bool
		c := start(func(w http.ResponseWriter, r *http.Request) bool {
			if !works.Load() {
				http.NotFound(w, r)
			}
			return !works.Load()
		})
		b := c.open("logs", bucket.Credentials{Role: true})
		if err := b.Put(t.Context(), "a", nil); !errors.Is(err, bucket.ErrDenied) || strings.Contains(err.Error(), "\n") {
			t.Errorf("without a token: %v", err)
		}
		works.Store(true)
		if err := b.Put(t.Context(), "a", nil); err != nil {
			t.Error(err)
		}
	})
}

func TestCloudsStopWaitingForAToken(t *testing.T) {
	forEachCloud(t, func(t *testing.T, start func(interceptor) *cloud) {
		ctx, cancel := context.WithCancel(t.Context())
		c := start(func(http.ResponseWriter, *http.Request) bool {
			cancel()
			<-t.Context().Done()
			return true
		})
		err := c.open("logs", bucket.Credentials{Role: true}).Put(ctx, "a", nil)
		if !errors.Is(err, context.Canceled) || !errors.Is(err, bucket.ErrUnavailable) {
			t.Error(err)
		}
	})
}

// Every request fails once. A listing must neither skip nor repeat an object.
func TestCloudsRepeatRequests(t *testing.T) {
	forEachCloud(t, func(t *testing.T, start func(interceptor) *cloud) {
		var requests atomic.Int32
		statuses := []int{http.StatusTooManyRequests, http.StatusServiceUnavailable, http.StatusRequestTimeout}
		c := start(func(w http.ResponseWriter, r *http.Request) bool {
			if r.URL.Path == "/token" { // only the first repetition is made however slow the machine is
				return false
			}
			n := int(requests.Add(1))
			if n%2 == 1 {
				w.WriteHeader(statuses[n%len(statuses)])
			}
			return n%2 == 1
		})
		b := c.open("logs", c.key)
		if err := errors.Join(b.Put(t.Context(), "a", []byte("one")), b.Put(t.Context(), "b", []byte("two"))); err != nil {
			t.Fatal(err)
		}
		wantListing(t, b, "a", "b")
		if got, err := b.Get(t.Context(), "b", 1, -1); err != nil || string(got) != "wo" {
			t.Errorf("%q, %v", got, err)
		}
	})
}

// A proxy or a wrong endpoint must not pass for an empty bucket, a short object or a stored one.
func TestCloudsDoubtOtherServers(t *testing.T) {
	forEachCloud(t, func(t *testing.T, start func(interceptor) *cloud) {
		c := start(func(w http.ResponseWriter, r *http.Request) bool {
			switch {
			case r.URL.Path == "/token":
				return false
			case r.Method != http.MethodGet:
				http.Redirect(w, r, "/login", http.StatusFound)
				return true
			case strings.HasSuffix(r.URL.Path, "/cut"):
				w.Header().Set("Content-Length", "100")
			}
			fmt.Fprint(w, `{"html":"<html/>"}`)
			return true
		})
		b := c.open("logs", c.key)
		_, cut := b.Get(t.Context(), "cut", 0, 50)
		_, wholeObject := b.Get(t.Context(), "a", 5, 50)
		listing := b.List(t.Context(), "", func(bucket.Info) error { return nil })
		all := []error{cut, wholeObject, listing, b.Put(t.Context(), "a", nil), b.Delete(t.Context(), "a")}
		if slices.ContainsFunc(all, func(err error) bool { return !errors.Is(err, bucket.ErrUnavailable) }) {
			t.Errorf("%q", all)
		}
	})
}
