package tiers

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/polylog-mq/polylog/test/harness"
	"github.com/polylog-mq/polylog/test/seaweed"
)

// TestSeaweedFS runs against an S3 server that checks signatures. Each case has its own prefix.
func TestSeaweedFS(t *testing.T) {
	t.Parallel()
	address := seaweed.Start(t)
	at := func(location string) string { return "s3://" + location + "?endpoint=http://" + address }
	keys := func(secret string) []string {
		return []string{"--tier-access-key", seaweed.AccessKey, "--tier-secret-key-file", tempFile(t, secret)}
	}
	right, wrong := keys(seaweed.SecretKey), keys("a wrong secret")
	for name, test := range map[string]func(*testing.T){
		"reads":   func(t *testing.T) { testEveryReader(t, at(seaweed.Bucket+"/reads"), right...) },
		"restore": func(t *testing.T) { testRestore(t, at(seaweed.Bucket+"/restore"), right...) },
		"hanging": func(t *testing.T) { testStopDuringARead(t, address, right) },
		"wrong credentials": func(t *testing.T) {
			location := at(seaweed.Bucket + "/denied")
			n := start(t, append([]string{"--tier-url", location}, wrong...)...)
			n.awaitLog(denied)
			n.awaitOutput("tier status", denied)
			n.declare("events")
			n.write("events", tailRecords)
			check(t, readKafka(n, "events", 0, tailRecords))
			check(t, contains(harness.Refuses(t, append([]string{"--restore-from", location, "--restore-mode", "copy"}, wrong...)...), denied))
		},
		"missing bucket": func(t *testing.T) { // a restore only reads; SeaweedFS would create the bucket for a write
			check(t, contains(harness.Refuses(t, append([]string{
				"--restore-from", at("missing"), "--restore-mode", "copy",
			}, right...)...), noBucket))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
}

// testStopDuringARead stops a server while a client waits for a bucket that does not answer. The
// harness allows less time for a stop than the server does for a read.
func testStopDuringARead(t *testing.T, address string, keys []string) {
	hanging := make(chan struct{})
	noteHanging, proxy := sync.OnceFunc(func() { close(hanging) }), httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet || !strings.Contains(r.URL.Path, "/data/") {
			proxy.ServeHTTP(w, r)
			return
		}
		noteHanging()
		<-r.Context().Done()
	}))
	t.Cleanup(front.Close)
	n := start(t, append([]string{"--tier-url", "s3://" + seaweed.Bucket + "/hanging?endpoint=" + front.URL}, keys...)...)
	n.declare("events")
	end := n.fill(1, "events")
	read := make(chan error, 1)
	go func() { read <- readRedis(n, "events", 0, end) }()
	select {
	case <-hanging:
	case err := <-read:
		t.Fatalf("the read has ended without asking the bucket: %v", err)
	}
	check(t, readKafka(n, "events", end-tailRecords, end))
	n.Stop()
	if <-read == nil {
		t.Error("the read has succeeded")
	}
}
