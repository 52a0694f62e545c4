package bucket_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/store/bucket"
	"github.com/polylog-mq/polylog/internal/testkit/buckettest"
)

func TestRetry(t *testing.T) {
	for name, c := range map[string]struct {
		fault    buckettest.Fault
		hangs    bool
		failures int
		want     error
	}{
		"a short outage":      {fault: buckettest.Fault{Err: bucket.ErrUnavailable}, failures: 8},
		"a hanging request":   {hangs: true, failures: 2},
		"a long outage":       {fault: buckettest.Fault{Err: bucket.ErrUnavailable}, failures: 50, want: bucket.ErrUnavailable},
		"refused credentials": {fault: buckettest.Fault{Err: bucket.ErrDenied}, failures: 1, want: bucket.ErrDenied},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := buckettest.NewMemory(nil)
			if c.hangs {
				c.fault.Wait = make(chan struct{})
			}
			m.SetFaults(func(call buckettest.Call) buckettest.Fault {
				if m.Calls(call.Op) > c.failures {
					return buckettest.Fault{}
				}
				return c.fault
			})
			b := bucket.Retry{Clock: clock.System(), For: time.Minute}.Wrap(bucket.WithTimeout(m, time.Second))
			put := b.Put(t.Context(), "k", []byte("v"))
			data, get := b.Get(t.Context(), "k", 0, -1)
			if !errors.Is(put, c.want) || !errors.Is(get, c.want) || c.want == nil && string(data) != "v" {
				t.Errorf("%s: %v, %q, %v", name, put, data, get)
			}
		})
	}
}

// brokenListings ends the nth listing after n objects.
type brokenListings struct {
	bucket.Bucket
	calls int
}

func (b *brokenListings) List(ctx context.Context, prefix string, each func(bucket.Info) error) error {
	b.calls++
	left := b.calls
	return b.Bucket.List(ctx, prefix, func(info bucket.Info) error {
		left--
		if left < 0 {
			return bucket.ErrUnavailable
		}
		return each(info)
	})
}

func wantListing(t *testing.T, b bucket.Bucket, want ...string) {
	t.Helper()
	var got []string
	err := b.List(t.Context(), "", func(info bucket.Info) error {
		got = append(got, info.Key)
		return nil
	})
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("listed %q, want %q: %v", got, want, err)
	}
}

func TestARepeatedListingReportsEachObjectOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := buckettest.NewMemory(nil)
		for _, key := range []string{"a", "b", "c"} {
			m.Put(t.Context(), key, nil)
		}
		wantListing(t, bucket.Retry{Clock: clock.System(), For: time.Minute}.Wrap(&brokenListings{Bucket: m}), "a", "b", "c")
	})
}

func TestAnS3ListingContinuesAfterABrokenPage(t *testing.T) {
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		after, _ := strconv.Atoi(max(r.FormValue("start-after"), r.FormValue("continuation-token")))
		page := fmt.Sprintf("<ListBucketResult><IsTruncated>%t</IsTruncated><NextContinuationToken>%d</NextContinuationToken>"+
			"<Contents><Key>%[2]d</Key></Contents></ListBucketResult>", after < 4, after+1)
		if requests.Add(1)%2 == 0 {
			page = page[:len(page)/2]
		}
		fmt.Fprint(w, page)
	}))
	defer server.Close()
	b, err := bucket.Open("s3://name?endpoint="+server.URL, bucket.Access{})
	if err != nil {
		t.Fatal(err)
	}
	wantListing(t, b, "1", "2", "3", "4", "5")
}
