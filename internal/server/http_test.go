package server

import (
	"context"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/testkit/testlog"
	"github.com/polylog-mq/polylog/internal/web"
)

// A request that arrives while the data folder is opened is answered once the start has
// succeeded or failed.
func TestRequestsWaitForTheStart(t *testing.T) {
	stopped, cancel := context.WithCancel(t.Context())
	cancel()
	for name, c := range map[string]struct {
		ctx    context.Context
		status int
	}{"it starts": {t.Context(), 200}, "it does not": {stopped, 503}} {
		answers := make(chan string, 2)
		s := prepare(Options{Config: settings(), Logger: testlog.New(t), FS: vfs.NewMem()})
		h := web.New(s)
		for _, path := range []string{"/v1/queues", "/api/queues"} {
			go func() {
				r := httptest.NewRequestWithContext(t.Context(), "GET", path, nil)
				r.SetBasicAuth("guest", "guest")
				r.RemoteAddr, r.Host = "127.0.0.1:1", "127.0.0.1"
				w := httptest.NewRecorder()
				h.ServeHTTP(w, r)
				answers <- fmt.Sprintf("%s %d", path, w.Code)
			}()
		}
		err := s.startOrClose(c.ctx)
		if (err == nil) != (c.status == 200) {
			t.Fatalf("%s: %v", name, err)
		}
		for range 2 {
			if got := <-answers; !strings.HasSuffix(got, fmt.Sprint(" ", c.status)) {
				t.Errorf("%s: %s, want %d", name, got, c.status)
			}
		}
		if err == nil {
			s.Stop()
		}
	}
}
