package console_test

import (
	"html"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/server/config"
)

const hookSecret = "a-secret-of-the-webhook"

// startWithHook starts a server with a webhook source, which calls no address. The data folder exists on
// disk too, because connectors create their folder for temporary files there.
func startWithHook(t *testing.T) *world {
	t.Helper()
	w := start(t, func(c *config.Config) { c.Data.Dir = t.TempDir() })
	w.topic("pushes", 1)
	pasted := `{"name":"hook","config":{"connector.class":"HttpSource","topic":"pushes","signature.scheme":"GitHub","signing.secret":"` + hookSecret + `"}}`
	w.do("put-connector", url.Values{"text": {pasted}}, "The connector hook was created.")
	return w
}

func TestConnectorRights(t *testing.T) {
	w := startWithHook(t)
	w.do("put-user", url.Values{"user": {"watcher"}, "password": {"pw"}, "tags": {"monitoring"}})
	w.logIn("ann", "/", ".*")
	for _, path := range []string{"connectors", "connector?name=hook", "connector?name=missing"} {
		w.refused(http.MethodGet, path, nil, http.StatusForbidden, "administrator or monitoring")
	}
	if page := w.see("queues") + w.see("find?find=hook"); strings.Contains(page, "connector") {
		t.Errorf("a user without the right is offered connectors:\n%s", page)
	}
	w.do("logout", url.Values{})
	w.ask(http.MethodPost, "login", url.Values{"user": {"watcher"}, "password": {"pw"}})
	w.see("find?find=hook", "connector?name=hook")
	page := w.see("connectors", "Webhook source") + w.see("connector?name=hook", "[hidden]", `messages?name=pushes">pushes</a>`)
	if strings.Contains(page, hookSecret) || strings.Contains(page, "connector-form") || strings.Contains(page, "-connector\"") {
		t.Errorf("a monitoring user is shown a secret or an action:\n%s", page)
	}
	w.refused(http.MethodGet, "connector-form?name=hook", nil, http.StatusForbidden, "Only administrators")
	for _, action := range []string{"test", "put", "pause", "resume", "stop", "restart", "reset", "snapshot", "delete"} {
		w.refused(http.MethodPost, action+"-connector", url.Values{"name": {"hook"}}, http.StatusForbidden, "Only administrators")
	}
}

// TestConnectorEdit: a form keeps a secret that has been replaced meanwhile, and overwrites no other change.
func TestConnectorEdit(t *testing.T) {
	w := startWithHook(t)
	stored := func() map[string]string {
		x, err := w.s.Connectors().Get("", "hook")
		if err != nil {
			t.Fatal(err)
		}
		return w.s.Connectors().Describe(x).Config
	}
	based := regexp.MustCompile(`name="based" value="([^"]+)"`).FindStringSubmatch(w.see("connector-form?name=hook",
		`value="GitHub" selected`))[1]
	form := func(field, value string) url.Values {
		v := url.Values{
			"name": {"hook"}, "based": {html.UnescapeString(based)}, "class": {"HttpSource"},
			"set.topic": {"pushes"}, "set.signature.scheme": {"GitHub"}, "set.signing.secret": {""}, "keep.signing.secret": {"on"},
		}
		v.Set(field, value)
		return v
	}
	w.do("put-connector", form("set.signing.secret", "the-rotated-secret-0"), "were saved")
	w.do("put-connector", form("text", "signing.secret="), "were saved")
	want := maps.Clone(stored())
	want["headers"] = "Trace"
	w.do("put-connector", form("set.headers", "Trace"), "were saved")
	w.refused(http.MethodPost, "put-connector", form("set.headers", "Other"), http.StatusConflict, "changed after this form was opened")
	if got := stored(); !maps.Equal(got, want) || got["signing.secret"] != "the-rotated-secret-0" {
		t.Errorf("the settings are %v, want %v", got, want)
	}
	w.refused(http.MethodPost, "put-connector", form("based", ""), http.StatusBadRequest, "only stands for a secret")
	w.refused(http.MethodPost, "connector-form", url.Values{"text": {"connector.class=Jms"}},
		http.StatusBadRequest, "connector.class=Jms</textarea>")
	w.do("delete-connector", url.Values{"name": {"hook"}}, "was deleted", "Deleted connectors")
	w.refused(http.MethodPost, "put-connector", form("set.headers", "Other"), http.StatusNotFound, `value="Other"`)
}

func TestConnectorNameIsTakenUntilDeleted(t *testing.T) {
	w := startWithHook(t)
	w.see("connector?name=hook", "Running")
	same := url.Values{
		"name":                 {"hook"},
		"class":                {"HttpSource"},
		"set.topic":            {"pushes"},
		"set.signature.scheme": {"github"},
		"set.signing.secret":   {hookSecret},
	}
	w.refused(http.MethodPost, "test-connector", same, http.StatusConflict, "already exists")
	w.do("delete-connector", url.Values{"name": {"hook"}}, "Its position is kept for a week", ">Forget<", `name="forget" value="on"`)
	w.do("delete-connector", url.Values{"name": {"hook"}, "forget": {"on"}}, "No connectors yet")
}
