//go:build unix

package registry_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/broker/registry"
	"github.com/polylog-mq/polylog/internal/state/subject"
	"github.com/polylog-mq/polylog/internal/testkit/testlog"
	rest "github.com/polylog-mq/polylog/internal/web/registry"
)

// filled returns a stopped server's files with the given number of versions, five per subject.
func filled(b *testing.B, versions int) vfs.FS {
	fs := vfs.NewMem()
	s := start(b, fs, testlog.New(b))
	const clients = 50
	var all sync.WaitGroup
	for client := range clients {
		all.Go(func() {
			for n := client * versions / clients; n < (client+1)*versions/clients; n++ {
				name := subject.Name{Subject: fmt.Sprintf("orders-%d-value", n/5)}
				if _, err := s.Broker().Registry.Tenant("").Register(b.Context(), name, registry.Request{Text: recordText(n)}); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	all.Wait()
	s.Stop()
	return fs
}

// cpuTime returns the processor time that the process has used, which other load on the machine
// affects less than elapsed time.
func cpuTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// BenchmarkVersions measures a server's start, and GET /schemas/ids/N without the network.
func BenchmarkVersions(b *testing.B) {
	for _, versions := range []int{50, 50_000} {
		fs := filled(b, versions)
		b.Run(fmt.Sprint("start/", versions), func(b *testing.B) {
			var used time.Duration
			for b.Loop() {
				before := cpuTime(b)
				s := start(b, fs, testlog.New(b))
				used += cpuTime(b) - before
				if got := s.Broker().Registry.Usage().Versions; got != versions {
					b.Fatalf("%d versions", got)
				}
				s.Stop()
			}
			b.ReportMetric(used.Seconds()*1e3/float64(b.N), "cpu-ms/op")
		})
		b.Run(fmt.Sprint("id/", versions), func(b *testing.B) {
			h := rest.New(start(b, fs, testlog.New(b)).Server, "")
			before, n := cpuTime(b), 0
			for b.Loop() {
				n = (n + 7919) % versions
				w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, fmt.Sprint("http://localhost/schemas/ids/", n+1), nil)
				r.RemoteAddr = "127.0.0.1:1"
				h.ServeHTTP(w, r)
				if w.Code != http.StatusOK {
					b.Fatal(w.Body)
				}
			}
			b.ReportMetric((cpuTime(b)-before).Seconds()*1e6/float64(b.N), "cpu-µs/op")
		})
	}
}
