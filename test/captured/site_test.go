package captured

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/ops/ksqltypes"
	"github.com/polylog-mq/polylog/test/harness"
)

const connectorsPath = "/v1/connect/connectors/"

// site is a cluster of real servers, with its databases. It does not use harness.SQL, which sets properties.
type site struct {
	*judge
	servers []*harness.Server
	// asked is the server that gets the requests.
	asked *harness.Server
	// bucket is the URL of the backup.
	bucket string
}

// newSite starts a single node with a new bucket.
func newSite(j *judge, flags ...string) *site {
	s := &site{judge: j, bucket: "file://" + j.TempDir()}
	s.asked = s.startServer(flags...)
	return s
}

func (s *site) startServer(flags ...string) *harness.Server {
	server := harness.StartIn(s.T, s.TempDir(), slices.Concat(flags, []string{
		"--tier-url", s.bucket, "--cluster-listen", harness.Reserve(s),
	})...)
	s.servers = append(s.servers, server)
	return server
}

// grow adds nodes until the site has the given number, and waits until they have their replicas.
func (s *site) grow(nodes int, flags ...string) {
	for len(s.servers) < nodes {
		s.startServer(slices.Concat(flags, []string{"--cluster-join", s.command("cluster invite")})...)
	}
	s.await(func() error {
		var status struct {
			Health  string
			Settled bool
			Shards  []struct{ Voters []int }
		}
		s.request("GET /v1/cluster", nil, &status)
		if nodes > 1 && (status.Health != "ok" || !status.Settled || len(status.Shards[0].Voters) < nodes) {
			return fmt.Errorf("the cluster is not complete: %+v", status)
		}
		return nil
	})
}

// destroy kills all nodes, and deletes their data.
func (s *site) destroy() {
	for _, server := range s.servers {
		server.Kill()
		s.check(os.RemoveAll(server.Data()))
	}
	s.servers = nil
}

func (s *site) await(attempt func() error) {
	s.Helper()
	harness.EventuallyEvery(s, 200*time.Millisecond, attempt)
}

// command runs the command line, and returns its output.
func (s *site) command(line string) string {
	s.Helper()
	out, errs, code := s.asked.CLI("", strings.Fields(line)...)
	if code != 0 {
		s.Fatalf("polylog %s: %s%s", line, out, errs)
	}
	return strings.TrimSpace(out)
}

// tryRequest sends a request to a route of the form "METHOD PATH". answer may be nil.
func (s *site) tryRequest(route string, body, answer any) error {
	ctx, cancel := context.WithTimeout(s.Context(), 2*patience)
	defer cancel()
	text, err := json.Marshal(body)
	s.check(err)
	method, path, _ := strings.Cut(route, " ")
	request, err := http.NewRequestWithContext(ctx, method, s.asked.HTTP()+path, bytes.NewReader(text))
	s.check(err)
	request.Header = http.Header{"Accept": {"application/json"}, "Content-Type": {"application/json"}}
	request.Close = true // a kill would break an idle connection
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err = io.ReadAll(response.Body)
	switch {
	case response.StatusCode >= http.StatusMultipleChoices:
		return fmt.Errorf("%s: %s", response.Status, text)
	case err != nil || answer == nil:
		return err
	}
	return json.Unmarshal(text, answer)
}

func (s *site) request(route string, body, answer any) {
	s.Helper()
	if err := s.tryRequest(route, body, answer); err != nil {
		s.Fatalf("%s %v: %v", route, body, err)
	}
}

func (s *site) try(script string) (answers []ksqltypes.Entity, err error) {
	err = s.tryRequest("POST "+ksqltypes.Prefix+"/ksql", map[string]string{"ksql": script + ";"}, &answers)
	return answers, err
}

// run executes a script, and returns its last result.
func (s *site) run(script string) ksqltypes.Entity {
	s.Helper()
	answers, err := s.try(script)
	if err != nil {
		state, _, _ := s.asked.CLI("", "health")
		s.Fatalf("%s: %v\n%s", script, err, state)
	}
	return answers[len(answers)-1]
}

// rows is world.rows for a site.
func (s *site) rows(query string) (lines []string) {
	s.Helper()
	var elements []json.RawMessage
	s.request("POST "+ksqltypes.Prefix+"/query-stream", map[string]string{"sql": query + ";"}, &elements)
	for _, element := range elements[1:] {
		var values []json.RawMessage
		if json.Unmarshal(element, &values) != nil {
			s.Fatalf("%s ended with %s", query, element)
		}
		var cells []string
		for _, v := range values {
			cells = append(cells, strings.Trim(string(v), `"`))
		}
		lines = append(lines, strings.Join(cells, "|"))
	}
	slices.Sort(lines)
	return lines
}

// written returns how many records a table's topic has ever got.
func (s *site) written(table string) (n int) {
	var topic struct{ Partitions []struct{ End int } }
	s.request("GET /v1/topics/"+strings.ToUpper(table), nil, &topic)
	for _, p := range topic.Partitions {
		n += p.End
	}
	return n
}

// tell sends a connector an action, such as "pause".
func (s *site) tell(connector, action string) {
	s.Helper()
	s.request("PUT "+connectorsPath+connector+"/"+action, nil, nil)
}

// reportsRollback flushes a table after a restore. The only failure that it allows is a connector's report of the rollback.
// Whether there is one depends on how far the connector had come.
func (s *site) reportsRollback(connector, table string) bool {
	s.Helper()
	_, err := s.try("FLUSH " + table)
	if err != nil && (!strings.Contains(err.Error(), `connector \"`+connector) || !strings.Contains(err.Error(), plugin.AcceptCommand)) {
		s.Fatalf("FLUSH %s: %v", table, err)
	}
	s.Logf("%s reports a rollback: %t", connector, err != nil)
	return err != nil
}

// resumeSource accepts a rollback if the source of a table reports one.
func (s *site) resumeSource(table string) {
	s.Helper()
	if s.reportsRollback("shop", table) {
		s.tell("shop", "resume?acceptRollback=true")
		s.run("FLUSH " + table)
	}
}
