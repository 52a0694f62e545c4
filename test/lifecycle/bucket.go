//go:build linux

package lifecycle

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync"
	"testing"

	"github.com/polylog-mq/polylog/test/seaweed"
)

// bucket is one shop's prefix in an S3 server, behind a proxy that can fail requests.
type bucket struct {
	// address is the S3 server's, and endpoint is the proxy's URL.
	address, endpoint, prefix string
	// generation counts how often the first site has been emptied. A new cluster needs a folder of its own.
	generation int

	mu     sync.Mutex
	random *rand.Rand
	flaky  bool
	// Of each five requests to a flaky bucket, the one at index unlucky fails.
	requests, unlucky, failures int
}

func newBucket(t *testing.T, address string, nodes int, seed uint64) *bucket {
	b := &bucket{address: address, prefix: fmt.Sprint("nodes-", nodes), random: seeded(seed, "bucket", 0)}
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch failure := b.nextFailure(); {
		case failure == 0:
			proxy.ServeHTTP(w, r)
		case failure%2 == 0:
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			proxy.ServeHTTP(brokenConnection{w}, r)
			panic(http.ErrAbortHandler) // the response had no body
		}
	}))
	t.Cleanup(front.Close)
	b.endpoint = front.URL
	return b
}

// tierURL returns a site's setting tier.url.
func (b *bucket) tierURL(site string) string {
	return fmt.Sprintf("s3://%s/%s/%s-%d?endpoint=%s", seaweed.Bucket, b.prefix, site, b.generation, b.endpoint)
}

// lake returns the prefix of the Parquet files.
func (b *bucket) lake() string { return b.prefix + "/lake" }

// setFlaky makes a fifth of the requests fail, or ends that. It returns the number of failures so far.
func (b *bucket) setFlaky(flaky bool) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.flaky = flaky
	return b.failures
}

// nextFailure returns 0 if the next request is to succeed, and otherwise the failure's number.
func (b *bucket) nextFailure() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.flaky {
		return 0
	}
	index := b.requests % 5
	b.requests++
	if index == 0 {
		b.unlucky = b.random.IntN(5)
	}
	if index != b.unlucky {
		return 0
	}
	b.failures++
	return b.failures
}

// brokenConnection drops the connection in the middle of a response's body, where S3 clients do not
// retry by themselves.
type brokenConnection struct{ http.ResponseWriter }

func (c brokenConnection) Write(body []byte) (int, error) {
	_, _ = c.ResponseWriter.Write(body[:len(body)/2])
	_ = http.NewResponseController(c.ResponseWriter).Flush()
	panic(http.ErrAbortHandler)
}
