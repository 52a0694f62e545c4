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
		w.s.Broker().Metadata.PutUser(nil, &metadata.UserSpec{Name: "ann", Password: "pw", Tags: []string{"management"}}, done)
	})
	if err == nil {
		_, err = broker.AwaitValueContext(t.Context(), func(done func(bool, error)) {
			w.s.Broker().Metadata.SetPermission(nil, "ann", "/", "^$", "^$", "^$", func(err error) { done(true, err) })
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
			if loggedIn && status != http.StatusForbidden ||
				!loggedIn && status != http.StatusUnauthorized && !strings.Contains(page, `action="login"`) {
				t.Errorf("%s, logged in %t: status %d", pattern, loggedIn, status)
			}
		}
	}
}

// logIn creates a user with the tag management and continues as that user. A non-empty pattern
// gives read permission in the vhost.
func (w *world) logIn(name, vhost, read string) {
	w.t.Helper()
	w.host = ""
	w.do("logout", url.Values{})
	w.do("put-user", url.Values{"user": {name}, "password": {"pw"}, "tags": {"management"}})
	if read != "" {
		w.do("permit", url.Values{"user": {name}, "in": {vhost}, "configure": {"^$"}, "write": {"^$"}, "read": {read}})
	}
	w.host = "mq.example"
	w.ask(http.MethodPost, "login", url.Values{"user": {name}, "password": {"pw"}})
}

// TestUserOutsideTheVhost: the error page's navigation counts dead letters, without an operator.
func TestUserOutsideTheVhost(t *testing.T) {
	w := start(t)
	w.queue("hr.failed", "")
	w.queue("hr", "hr.failed")
	w.c.Sample()
	w.do("put-vhost", url.Values{"name": {"other"}})
	for name, read := range map[string]string{"bob": "", "eve": ".*"} {
		w.logIn(name, "other", read)
		for _, pattern := range console.GuardedRoutes(false) {
			method, path, _ := strings.Cut(strings.TrimSuffix(pattern, "{$}"), " /")
			w.refused(method, path+"?vhost=%2F", url.Values{}, http.StatusForbidden, "has no permissions in the vhost")
		}
	}
}

// TestDeadLetterReasonNeedsRead: no page shows a dead letter's headers to a user who may not read
// it, or names a queue that the user may not see.
func TestDeadLetterReasonNeedsRead(t *testing.T) {
	w := start(t)
	w.queue("nothing", "")
	w.queue("payroll.failed", "")
	payroll := w.queue("payroll", "payroll.failed")
	w.send(payroll, "x", "x-exception-message", "salary is SECRET")
	w.kill(payroll, 1)
	w.c.Sample()
	for _, user := range []struct{ name, read, shown, hidden string }{
		{"outsider", "^nothing$", "No events", "payroll"},
		{"worker", "^payroll$", "payroll dead-lettered a message: The message was rejected", "payroll.failed"},
	} {
		w.logIn(user.name, "/", user.read)
		w.see("", user.shown)
		for _, pattern := range console.GuardedRoutes(false) {
			if path, ok := strings.CutPrefix(strings.TrimSuffix(pattern, "{$}"), "GET /"); ok {
				if page := w.text(path); strings.Contains(page, "SECRET") || strings.Contains(page, user.hidden) {
					t.Errorf("%s sees too much at /%s:\n%s", user.name, path, page)
				}
			}
		}
		if strings.Contains(w.text("queue?name=payroll"), "SECRET") {
			t.Errorf("%s sees the header on the queue's page", user.name)
		}
	}
	w.logIn("reader", "/", "^payroll")
	w.see("", "payroll dead-lettered a message: salary is SECRET")
	w.see("queue?name=payroll", "kept in payroll.failed")
}

// text gets a page, whatever its status.
func (w *world) text(path string) string {
	w.t.Helper()
	_, page := w.ask(http.MethodGet, path, nil)
	return page
}

func TestCreateButtonsNeedConfigure(t *testing.T) {
	w := start(t)
	pages := []string{"queues", "topics", "streams", "exchanges"}
	for _, path := range pages {
		w.see(path, `data-ask="new"`)
	}
	w.logIn("ann", "/", ".*")
	for _, path := range pages {
		if strings.Contains(w.see(path), `data-ask="new"`) {
			t.Errorf("/%s offers to create an object", path)
		}
	}
	err := broker.AwaitContext(t.Context(), func(done func(error)) {
		w.s.Broker().Metadata.SetPermission(nil, "ann", "/", "^app", "", "", done)
	})
	if err != nil {
		t.Fatal(err)
	}
	w.see("queues", `data-ask="new"`)
}

func TestGroupHidesTopicsOfOthers(t *testing.T) {
	w := start(t)
	for _, name := range []string{"orders", "payroll"} {
		part := w.topic(name, 1)[0]
		w.send(part, "x")
		w.commit("billing", part.Topic(), 0)
	}
	w.c.Sample()
	w.logIn("ann", "/", "^(billing|orders)$")
	w.see("group?name=billing", "orders/0")
	for _, path := range []string{"", "groups", "group?name=billing", "group?name=billing&to=end"} {
		if page := w.text(path); strings.Contains(page, "payroll") {
			t.Errorf("/%s names the topic payroll:\n%s", path, page)
		}
	}
	w.logIn("bob", "/", ".*")
	w.see("groups", "orders, payroll")
}

func TestAccessPageListsPaths(t *testing.T) {
	w := start(t)
	w.queue("hr.failed", "")
	w.queue("hr", "hr.failed")
	w.do("put-user", url.Values{"user": {"ann"}, "password": {"pw"}})
	w.do("permit", url.Values{"user": {"ann"}, "in": {"/"}, "configure": {"^$"}, "write": {"^$"}, "read": {"failed"}})
	w.see("access?user=ann&name=hr", "through its dead-letter target, from the queue hr.failed")
	w.see("access?user=ann&name=hr&kind=exchange", "No route gives ann further access")
	w.refused(http.MethodGet, "access?user=bob&name=hr", nil, http.StatusNotFound, "such user")
}

func TestMonitorSeesMirrors(t *testing.T) {
	w := start(t)
	w.do("put-user", url.Values{"user": {"watcher"}, "password": {"pw"}, "tags": {"monitoring"}})
	w.host = "mq.example"
	w.ask(http.MethodPost, "login", url.Values{"user": {"watcher"}, "password": {"pw"}})
	if page := w.text("mirrors"); !strings.Contains(page, "0 mirrors") || strings.Contains(page, `data-ask="new"`) {
		t.Errorf("the page lacks the list, or offers a new mirror:\n%s", page)
	}
	w.refused(http.MethodPost, "pause-mirror", url.Values{"name": {"main"}}, http.StatusForbidden, "administrators may do this")
}
