package bucket_test

import (
	"errors"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/polylog-mq/polylog/internal/store/bucket"
)

func TestTargetFallsBackToMD5(t *testing.T) {
	tags := make(chan string, 4)
	m := startS3(t, func(w http.ResponseWriter, r *http.Request) bool {
		if r.Header.Get(crcHeader) == "" {
			tags <- r.Header.Get("X-Amz-Meta-Polylog-Tag")
			return false
		}
		refuse(w, http.StatusBadRequest, "InvalidArgument")
		return true
	})
	target, err := bucket.OpenTarget(bucket.TargetOptions{Name: "logs", Endpoint: m.server.URL, Credentials: staticKeys, Transport: m})
	if err == nil {
		err = target.Upload(t.Context(), bucket.Upload{Key: "a", Tag: "mine", Content: io.NewSectionReader(strings.NewReader("one"), 0, 3)})
	}
	if err != nil || len(m.objects.Keys()) != 1 || <-tags != "mine" {
		t.Errorf("the bucket has %v: %v", m.objects.Keys(), err)
	}
}

func TestTargetReplacesNoObject(t *testing.T) {
	for _, store := range []string{"complete", "ignores CRCs", "refuses CRCs", "refuses conditions"} {
		t.Run(store, func(t *testing.T) {
			var stored, refusals atomic.Int32
			m := startS3(t, func(w http.ResponseWriter, r *http.Request) bool {
				hasCRC, conditional := r.Header.Get(crcHeader) != "", r.Header.Get("If-None-Match") == "*"
				switch {
				case store == "refuses CRCs" && hasCRC, store == "refuses conditions" && conditional:
					refusals.Add(1)
					refuse(w, http.StatusNotImplemented, "NotImplemented")
				case conditional && stored.Load() > 0:
					refuse(w, http.StatusPreconditionFailed, "PreconditionFailed")
				default:
					stored.Add(1)
					return store == "ignores CRCs" && hasCRC
				}
				return true
			})
			target, err := bucket.OpenTarget(bucket.TargetOptions{Name: "logs", Endpoint: m.server.URL, Credentials: staticKeys, Transport: m})
			if err != nil {
				t.Fatal(err)
			}
			upload := func(text string) error {
				return target.Upload(t.Context(), bucket.Upload{Key: "a", Tag: text, Content: io.NewSectionReader(strings.NewReader(text), 0, 3)})
			}
			if err := upload("one"); err != nil {
				t.Fatal(err)
			}
			want, wantErr, before := "one", bucket.ErrExists, refusals.Load()
			if store == "refuses conditions" {
				want, wantErr = "two", nil
			}
			err = upload("two")
			if got, _ := m.objects.Get(t.Context(), "a", 0, -1); !errors.Is(err, wantErr) || string(got) != want || refusals.Load() != before {
				t.Errorf("the second upload has left %q, after %d more refusals: %v", got, refusals.Load()-before, err)
			}
		})
	}
}

// hostOf is a transport that sends nothing. It takes note of the host, and denies the request.
type hostOf struct{ host string }

func (h *hostOf) RoundTrip(r *http.Request) (*http.Response, error) {
	h.host = r.URL.Host
	return &http.Response{StatusCode: http.StatusForbidden, Body: http.NoBody, Request: r}, nil
}

func TestTargetWithoutDualStack(t *testing.T) {
	for _, off := range []bool{false, true} {
		var got hostOf
		target, err := bucket.OpenTarget(bucket.TargetOptions{
			Name:        "logs",
			Region:      "eu-west-1",
			Credentials: staticKeys,
			Transport:   &got,
			NoDualStack: off,
		})
		if err == nil {
			err = target.Check(t.Context(), "")
		}
		if !errors.Is(err, bucket.ErrDenied) || strings.Contains(got.host, "dualstack") == off {
			t.Errorf("with NoDualStack=%t, the host is %s: %v", off, got.host, err)
		}
	}
}

func TestBucketWithoutDualStack(t *testing.T) {
	for _, off := range []bool{false, true} {
		var got hostOf
		b, err := bucket.OpenThrough("s3://logs?region=eu-west-1", bucket.Access{Credentials: staticKeys, NoDualStack: off}, &got)
		if err == nil {
			err = b.Put(t.Context(), "a", nil)
		}
		if !errors.Is(err, bucket.ErrDenied) || strings.Contains(got.host, "dualstack") == off {
			t.Errorf("with NoDualStack=%t, the host is %s: %v", off, got.host, err)
		}
	}
}

func TestTargetDropsOnlyARefusedCondition(t *testing.T) {
	for code, dropped := range map[string]bool{
		"NotImplemented":  true,
		"InvalidArgument": true,
		"BadDigest":       false,
		"IncompleteBody":  false,
		"InvalidToken":    false,
	} {
		m := startS3(t, func(w http.ResponseWriter, r *http.Request) bool {
			conditional := r.Header.Get("If-None-Match") != ""
			if conditional {
				refuse(w, http.StatusBadRequest, code)
			}
			return conditional
		})
		var log strings.Builder
		target, err := bucket.OpenTarget(bucket.TargetOptions{
			Name: "logs", Endpoint: m.server.URL, Credentials: staticKeys, Transport: m, Logger: slog.New(slog.NewTextHandler(&log, nil)),
		})
		for i := 0; i < 2 && err == nil; i++ {
			err = target.Upload(t.Context(), bucket.Upload{Key: "a", Content: io.NewSectionReader(strings.NewReader("one"), 0, 3)})
		}
		if warned := strings.Count(log.String(), "code="+code) == 1; (err == nil) != dropped || warned != dropped {
			t.Errorf("%s: the upload returned %v, and logged %q", code, err, &log)
		}
	}
}
