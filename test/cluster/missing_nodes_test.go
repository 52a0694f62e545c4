package cluster

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/test/harness"
)

// askAbout returns the status of a response, the nodes that it names as missing, and its body.
func askAbout(t *testing.T, s *harness.Server, method, path string) (status int, missing, body string) {
	t.Helper()
	q, err := http.NewRequestWithContext(t.Context(), method, s.HTTP()+path, http.NoBody)
	check(t, err)
	if strings.HasPrefix(path, "/api/") {
		q.SetBasicAuth("guest", "guest")
	}
	r, err := http.DefaultClient.Do(q)
	check(t, err)
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	check(t, err)
	return r.StatusCode, r.Header.Get("Polylog-Missing-Nodes"), string(text)
}

func TestListsNameANodeThatDoesNotAnswer(t *testing.T) {
	t.Parallel()
	servers := three(t)
	s := servers[1]
	expect := func(wantMissing string, wantStatus int) {
		t.Helper()
		for _, path := range []string{"/v1/connections", "/v1/operations", "/api/connections"} {
			eventually(t, path+" lacks the nodes "+wantMissing, func() bool {
				status, missing, _ := askAbout(t, s, http.MethodGet, path)
				return status == http.StatusOK && missing == wantMissing
			})
		}
		for _, action := range []string{"DELETE /v1/connections/x", "DELETE /api/connections/x", "POST /v1/operations/x/stop"} {
			method, path, _ := strings.Cut(action, " ")
			eventually(t, action+" answers "+http.StatusText(wantStatus), func() bool {
				status, _, body := askAbout(t, s, method, path)
				return status == wantStatus && (wantMissing == "" || strings.Contains(body, "no answer from node 3"))
			})
		}
	}
	expect("", http.StatusNotFound)
	_, err := s.SQL().Execute("CREATE STREAM a (x INT) WITH (KAFKA_TOPIC='a', PARTITIONS=1, VALUE_FORMAT='JSON');" +
		"CREATE STREAM b AS SELECT * FROM a EMIT CHANGES;")
	check(t, err)

	servers[3].Freeze()
	defer servers[3].Thaw()
	expect("3", http.StatusServiceUnavailable)
	eventually(t, "a connection of node 2 is known not to exist", func() bool {
		status, _, _ := askAbout(t, s, http.MethodDelete, "/v1/connections/x?node=2")
		return status == http.StatusNotFound
	})
	for _, page := range []string{"/connections", "/dead-letters"} {
		eventually(t, "the page "+page+" has a note", func() bool {
			_, _, body := askAbout(t, s, http.MethodGet, page)
			return strings.Contains(body, "No answer from node 3 (unreachable)")
		})
	}
	eventually(t, "SQL warns that a query's memory is incomplete", func() bool {
		stdout, stderr, _ := s.CLI("", "sql", "-e", "SHOW QUERIES EXTENDED;")
		return strings.Contains(stdout+stderr, "may be higher than shown, because there is no answer from node 3")
	})
	for command, succeeds := range map[string]bool{"connection list": true, "operation list": true, "connection close x": false} {
		eventually(t, command+" names the node", func() bool {
			_, stderr, code := s.CLI("", strings.Fields(command)...)
			return strings.Contains(stderr, "no answer from node 3") && (code == 0) == succeeds
		})
	}
}
