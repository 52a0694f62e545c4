package registry_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/broker/registry"
	"github.com/polylog-mq/polylog/internal/state/subject"
	"github.com/polylog-mq/polylog/internal/testkit/compat"
	"github.com/polylog-mq/polylog/internal/testkit/script"
	"github.com/polylog-mq/polylog/internal/testkit/testlog"
	rest "github.com/polylog-mq/polylog/internal/web/registry"
)

// TestScripts runs requests against a new server. A command is "METHOD path" or "restart". The
// first line below it is the JSON body; a second line becomes the body's field "schema".
func TestScripts(t *testing.T) {
	guid := regexp.MustCompile(`"guid":"[0-9a-f-]{36}",`)
	script.Run(t, "testdata/*.txt", func(t *testing.T) func(*script.Command) string {
		fs := vfs.NewMem()
		s := start(t, fs, testlog.New(t))
		return func(c *script.Command) string {
			if c.Name == "restart" {
				s.Stop()
				s = start(t, fs, testlog.New(t))
				return "ok\n"
			}
			body := strings.Join(c.Body, "")
			if len(c.Body) == 2 {
				fields := map[string]any{"schema": c.Body[1]}
				if err := json.Unmarshal([]byte(c.Body[0]), &fields); err != nil {
					t.Fatal(err)
				}
				encoded, _ := json.Marshal(fields)
				body = string(encoded)
			}
			status, response := s.send("registry", "", c.Name, strings.Fields(c.Text)[1], body)
			if !strings.Contains(c.Text, "guid") {
				response = guid.ReplaceAllString(response, "")
			}
			return fmt.Sprintf("%d %s\n", status, strings.ReplaceAll(response, "\n", ""))
		}
	})
}

func TestNoRouteIsRemoved(t *testing.T) {
	compat.Keep(t, "../../testkit/compat/registry.txt",
		slices.Collect(maps.Keys(rest.Rights())), flag.Lookup("rewrite").Value.String() == "true")
}

// TestRights sends every route's request as every kind of user, to both listeners.
func TestRights(t *testing.T) {
	s := startEmpty(t)
	s.manage("/vhosts/other", "")
	users := map[string]struct {
		permissions, tags string
		rights            []registry.Right
	}{
		"stranger":  {},
		"reader":    {`"configure":"","write":"","read":"^orders$"`, "", []registry.Right{registry.RightRead}},
		"elsewhere": {`"configure":"^other$","write":"^other$","read":""`, "", []registry.Right{registry.RightRead}},
		"writer":    {`"configure":"","write":"^orders$","read":""`, "", []registry.Right{registry.RightRead, registry.RightWrite}},
		"owner":     {`"configure":"^orders$","write":"","read":""`, "", []registry.Right{registry.RightRead, registry.RightAlter}},
		"admin":     {"", "administrator", []registry.Right{registry.RightRead, registry.RightWrite, registry.RightAlter, registry.RightAdmin}},
	}
	for name, u := range users {
		s.manage("/users/"+name, `{"password":"secret","tags":"`+u.tags+`"}`)
		if u.permissions != "" {
			s.manage("/permissions/%2f/"+name, "{"+u.permissions+"}")
		}
	}
	s.manage("/permissions/other/stranger", `{"configure":".*","write":".*","read":".*"}`)
	fill := strings.NewReplacer("{subject}", ":.test:orders-value", "{version}", "1", "{id}", "1", "{guid}", "0")
	for pattern, right := range rest.Rights() {
		method, path, _ := strings.Cut(fill.Replace(pattern), " ")
		// Check each route's required right against its HTTP method, so that a wrong row in the
		// route table does not go unnoticed.
		changes := method == "PUT" || method == "DELETE" || pattern == "POST /subjects/{subject}/versions" || pattern == "POST /associations"
		if changes == (right == registry.RightRead) {
			t.Errorf("%s has right %d", pattern, right)
		}
		if right == registry.RightAlter && !strings.Contains(pattern, "{subject}") {
			right = registry.RightAdmin
		}
		if pattern == "DELETE /associations/resources/{id}" { // deleting nothing needs no right; see the cases below
			right = registry.RightRead
		}
		for listener, prefix := range map[string]string{"registry": "", "http": "/v1/registry"} {
			for name, u := range users {
				status, response := s.send(listener, name, method, prefix+path, "{}")
				if (status != http.StatusForbidden) != slices.Contains(u.rights, right) || status == http.StatusUnauthorized || status >= 500 {
					t.Errorf("%s as %s at %s: %d %s", pattern, name, listener, status, response)
				}
			}
			if status, _ := s.send(listener, "", method, prefix+path, "{}", "X-Forwarded-For", "192.0.2.1"); status != http.StatusUnauthorized {
				t.Errorf("%s from another machine at %s: %d", pattern, listener, status)
			}
		}
	}
	checkRightsOnSubjects(t, s)
}

// checkRightsOnSubjects sends, as the users of TestRights, the requests whose right depends on
// their body or on the registry's state.
func checkRightsOnSubjects(t *testing.T, s testServer) {
	t.Helper()
	s.must("registry", "PUT", "/config/orders-key", `{"alias":"payments-key"}`)
	s.must("registry", "PUT", "/mode/:.moving:", `{"mode":"IMPORT"}`)
	for _, c := range []struct {
		user, method, path, body string
		status                   int
	}{
		{"writer", "POST", "/subjects/orders-value/versions", record(1), 200},
		{"writer", "POST", "/subjects/orders-key/versions", record(1), 403},
		{"writer", "POST", "/subjects/:.moving:orders-value/versions", `{"id":7,"schema":"\"int\""}`, 403},
		{"owner", "PUT", "/mode/:.empty:orders-value", `{"mode":"import"}`, 403},
		{"owner", "PUT", "/mode/:.moving:orders-value", `{"mode":"READWRITE"}`, 403},
		{"owner", "PUT", "/config/:.test:", `{"compatibility":"NONE"}`, 403},
		{"admin", "POST", "/subjects/other-value/versions", record(1), 200},
		{"writer", "POST", "/associations", association("orders", "orders-value", ""), 403},
		{"owner", "POST", "/associations", association("other", "orders-value", ""), 403},
		{"owner", "POST", "/associations", association("orders", "other-value", ""), 403},
		{"owner", "POST", "/associations", association("orders", "orders-key", ""), 403},
		{"owner", "POST", "/associations", association("orders", "orders-value", `,"schema":`+record(2)), 403},
		{"owner", "POST", "/associations", association("orders", "orders-value", ""), 200},
		{"elsewhere", "PUT", "/associations/resources/r", association("other", "other-value", `,"associationType":"key"`), 409},
		{"writer", "DELETE", "/associations/resources/r", "", 403},
		{"admin", "POST", "/associations", association("orders", "other-value", `,"associationType":"key","lifecycle":"STRONG"`), 200},
		{"owner", "DELETE", "/associations/resources/r?cascadeLifecycle=true", "", 403},
		{"owner", "DELETE", "/associations/resources/r", "", 200},
		{"writer", "GET", "/tenants/other/subjects", "", 403},
		{"stranger", "GET", "/tenants/other/schemas/ids/1", "", 404},
		{"stranger", "POST", "/subjects/orders-value/versions?tenant=other", record(2), 200},
		{"nobody", "GET", "/subjects", "", 401},
	} {
		if status, response := s.send("registry", c.user, c.method, c.path, c.body); status != c.status {
			t.Errorf("%s %s as %s: %d %s, want %d", c.method, c.path, c.user, status, response, c.status)
		}
	}
}

// association returns the request that associates a subject with a topic whose resource id is r.
func association(topic, name, moreFields string) string {
	return fmt.Sprintf(`{"resourceId":"r","resourceNamespace":"n","resourceName":%q,"associations":[{"subject":%q%s}]}`, topic, name, moreFields)
}

func TestDeletedTenantLosesItsSchemas(t *testing.T) {
	s := startEmpty(t)
	s.manage("/vhosts/shop", "")
	s.must("registry", "POST", "/tenants/shop/subjects/a/versions", record(1))
	s.must("registry", "POST", "/tenants/shop/associations", association("orders", "a", ""))
	s.must("registry", "POST", "/subjects/b/versions", record(2))
	s.must("http", "DELETE", "/v1/tenants/shop", "")
	if status, _ := s.send("registry", "", "POST", "/tenants/shop/subjects/a/versions", record(1)); status != http.StatusNotFound {
		t.Errorf("registering in a deleted tenant: %d", status)
	}
	s.manage("/vhosts/shop", "")
	if list := s.must("http", "GET", "/v1/registry/subjects?tenant=shop", ""); list != "[]" {
		t.Errorf("the new tenant has %s", list)
	}
	if u := s.Broker().Registry.Usage(); u.Versions != 1 || u.Schemas != 1 {
		t.Errorf("usage: %+v", u)
	}
	if page := s.must("http", "GET", "/metrics", ""); !strings.Contains(page, "\npolylog_registry_versions 1\n") {
		t.Error("the metrics do not show one version")
	}
}

// TestConcurrentRegistrations races schemas that are each compatible with the first version, but
// not with each other. Only one may win.
func TestConcurrentRegistrations(t *testing.T) {
	s := startEmpty(t)
	tenant := s.Broker().Registry.Tenant("")
	for round := range 20 {
		name := subject.Name{Subject: fmt.Sprint("race-", round)}
		if _, err := tenant.Register(t.Context(), name, registry.Request{Text: `{"type":"record","name":"R","fields":[]}`}); err != nil {
			t.Fatal(err)
		}
		var all sync.WaitGroup
		for _, field := range []string{`"int","default":0`, `"string","default":""`, `"boolean","default":true`} {
			all.Go(func() {
				_, _ = tenant.Register(t.Context(), name, registry.Request{
					Text: `{"type":"record","name":"R","fields":[{"name":"f","type":` + field + `}]}`,
				})
			})
		}
		all.Wait()
		if versions := tenant.Local().Subject(name).Versions; len(versions) != 2 {
			t.Fatalf("versions: %v", versions)
		}
	}
}

func TestLargeRequestsAreRefused(t *testing.T) {
	s := startEmpty(t)
	for _, size := range []int{1<<20 + 1, 4<<20 + 1} {
		_, response := s.send("registry", "", "POST", "/subjects/a/versions", `{"schema":"`+strings.Repeat(" ", size)+`"}`)
		if !strings.Contains(response, "42209") {
			t.Errorf("%d bytes: %s", size, response)
		}
	}
}

// syncedText collects a log.
type syncedText struct {
	sync.Mutex
	strings.Builder
}

func (s *syncedText) Write(p []byte) (int, error) {
	s.Lock()
	defer s.Unlock()
	return s.Builder.Write(p)
}

func TestChangesAreAudited(t *testing.T) {
	var log syncedText
	s := start(t, vfs.NewMem(), slog.New(slog.NewTextHandler(&log, nil)))
	s.must("registry", "POST", "/subjects/a/versions", record(1))
	s.must("registry", "POST", "/subjects/a", record(1))
	s.must("http", "DELETE", "/v1/registry/subjects/a", "")
	if status, _ := s.send("registry", "", "PUT", "/config", "{}", "Sec-Fetch-Site", "cross-site"); status != http.StatusForbidden {
		t.Errorf("a change from another site's page: %d", status)
	}
	s.Stop()
	for text, want := range map[string]bool{
		`"POST /subjects/a/versions"`:      true,
		`"POST /subjects/a"`:               false,
		`"DELETE /v1/registry/subjects/a"`: true,
	} {
		if strings.Contains(log.String(), text) != want {
			t.Errorf("%s is logged: %t\n%s", text, !want, log.String())
		}
	}
}
