package console_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/web/console"
)

// TestEveryRouteIsGuarded requests every guarded route without a login, and then as a user who
// may use the console and access the vhost but has no permission on any object in it.
func TestEveryRouteIsGuarded(t *testing.T) {
	w := start(t)
	w.queue("jobs", "")
	_, err := broker.AwaitValueContext(t.Context(), func(done func(bool, error)) {
		w.s.Broker().Metadata.PutUser(&metadata.UserSpec{Name: "ann", Password: "pw", Tags: []string{"management"}}, done)
	})
	if err == nil {
		_, err = broker.AwaitValueContext(t.Context(), func(done func(bool, error)) {
			w.s.Broker().Metadata.SetPermission("ann", "/", "^$", "^$", "^$", func(err error) { done(true, err) })
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	w.host = "mq.example"
	for _, loggedIn := range []bool{false, true} {
		if loggedIn {
			w.base = strings.Replace(w.base, "://", "://ann:pw@", 1)
		}
		for _, pattern := range console.GuardedRoutes(loggedIn) {
			method, path, _ := strings.Cut(strings.TrimSuffix(pattern, "{$}"), " /")
			status, page := w.ask(method, path+"?name=jobs", url.Values{})
			if loggedIn && status != http.StatusForbidden || !loggedIn && status != http.StatusUnauthorized && !strings.Contains(page, `action="login"`) {
				t.Errorf("%s, logged in %t: status %d", pattern, loggedIn, status)
			}
		}
	}
}
