package connect_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/polylog-mq/polylog/internal/bridge/connect"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
)

// fakeRegistry is another cluster's registry. Its first id is 1, like that of the built-in one.
type fakeRegistry struct {
	*httptest.Server
	down    atomic.Bool
	cluster atomic.Value
	schema  atomic.Value
}

func startRegistry(t *testing.T) *fakeRegistry {
	f := new(fakeRegistry)
	f.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch user, password, _ := r.BasicAuth(); {
		case f.down.Load():
			w.WriteHeader(http.StatusServiceUnavailable)
		case user+":"+password != "user:secret":
			w.WriteHeader(http.StatusUnauthorized)
		case r.URL.Path == "/schemas/types":
			io.WriteString(w, `["AVRO"]`)
		case r.URL.Path == "/v1/metadata/id":
			json.NewEncoder(w).Encode(map[string]any{"scope": map[string]any{"clusters": map[string]any{"kafka-cluster": f.cluster.Load()}}})
		case r.URL.Path == "/subjects/rows-value/versions":
			var body struct{ Schema string }
			json.NewDecoder(r.Body).Decode(&body)
			f.schema.Store(body.Schema)
			io.WriteString(w, `{"id":1}`)
		case r.URL.Path == "/schemas/ids/1":
			json.NewEncoder(w).Encode(map[string]any{"schema": f.schema.Load()})
		default:
			http.NotFound(w, r)
		}
	}))
	t.Cleanup(f.Close)
	return f
}

// endpoint records the bodies of requests. It refuses those that have "3", and answers with the body.
type endpoint struct {
	*httptest.Server
	mu     sync.Mutex
	bodies []string
}

func startEndpoint(t *testing.T) *endpoint {
	e := new(endpoint)
	e.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		user, _, _ := r.BasicAuth()
		e.mu.Lock()
		defer e.mu.Unlock()
		e.bodies = append(e.bodies, user+r.Header.Get("X-A")+string(body))
		if strings.Contains(string(body), "3") {
			w.WriteHeader(http.StatusBadRequest)
		}
		w.Write(body)
	}))
	t.Cleanup(e.Close)
	return e
}

func (e *endpoint) take() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	all := strings.Join(e.bodies, " ")
	e.bodies = nil
	return all
}

func TestOutsideRegistry(t *testing.T) {
	c, registry, out := start(t), startRegistry(t), startEndpoint(t)
	const avro = " value.converter=AvroConverter"
	outside := avro + " value.converter.schema.registry.url=" + registry.URL
	login := outside + " value.converter.basic.auth.user.info=user:secret"
	// The built-in registry gives the id 1 to a schema with the same types and other names.
	c.await(c.put("Source", "count=1 transforms=t,r transforms.t.type=RegexRouter transforms.t.regex=.* transforms.t.replacement=other "+
		"transforms.r.type=ReplaceField$Value transforms.r.renames=n:wrong"+avro), `"records":1`)
	c.must(c.Delete(t.Context(), "", "Source", true))

	if _, err := c.try("Source", "count=1"+outside); err == nil || !strings.Contains(err.Error(), "refuses the login") {
		t.Errorf("without a login: %v", err)
	}
	c.await(c.put("Source", "count=1"+login), `"records":1`, `"lag":0`, "the one at schema.registry.url")
	sink := "topics=rows request.body.format=json http.api.url=" + out.URL + login
	c.await(c.put("HttpSinkConnector", sink), `"records":1`)
	if got := out.take(); got != `[{"n":0,"secret":"x"}]` {
		t.Errorf("the sink has sent %s", got)
	}

	// An outage neither changes the choice nor skips records.
	registry.down.Store(true)
	x := c.put("Source", "count=2 errors.tolerance=all"+login)
	if status := c.await(x, "503", "the one at schema.registry.url"); status.Rejected != 0 {
		t.Errorf("%d records were skipped", status.Rejected)
	}
	if _, err := c.try("Source", "count=2"+strings.Replace(login, registry.URL, registry.URL+"/moved", 1)); err == nil {
		t.Error("a new URL without a registry has led to the built-in one")
	}

	// A connector that was created while nothing answered keeps the built-in registry.
	stored, err := c.try("Sink", "topics=other"+login)
	c.must(err)
	if !strings.Contains(strings.Join(stored.Warnings, ""), "the built-in registry is used") {
		t.Errorf("the warnings are %q", stored.Warnings)
	}
	registry.down.Store(false)
	c.await(c.put("Sink", "topics=other hold=false"+login), "schema.registry.url is not used", `"records":1`, `"healthy":true`)

	id := c.broker.ClusterID()
	registry.cluster.Store(base64.RawURLEncoding.EncodeToString(id[:]))
	c.await(c.put("Keeper", "topics=other"+login), "schema.registry.url is not used")
}

func TestConfluentHTTPSink(t *testing.T) {
	c, out := start(t), startEndpoint(t)
	c.await(c.put("Source", "count=5 topic.creation.default.partitions=1 transforms=n transforms.n.type=ExtractField$Value transforms.n.field=n"+plainJSON),
		`"records":5`, `"lag":0`)
	settings := "topics=rows value.converter=StringConverter http.api.url=" + out.URL +
		" headers=X-A:b|X-C:d auth.type=BASIC connection.user=a errors.tolerance=all " +
		"batch.max.size=2 batch.prefix=< batch.separator=; batch.suffix=> confluent.topic.bootstrap.servers=unused reporter.bootstrap.servers=unused " +
		"reporter.result.topic.name=${connector}-ok reporter.result.topic.value.format=string reporter.error.topic.name=bad"
	c.await(c.put("HttpSinkConnector", settings), `"FAILED"`, "offset 3 of partition 0", "behavior.on.error")
	if got := out.take(); got != "ab<0;1> ab<2;3> ab<2> ab<3>" {
		t.Errorf("the sink has sent %s", got)
	}
	c.await(c.put("HttpSinkConnector", settings+" behavior.on.error=log"), `"lag":0`, `"rejected":1`)
	if ok, bad := c.values("HttpSinkConnector-ok"), c.values("bad"); len(ok) != 4 || ok[3] != "<4>" || !slices.Equal(bad, []string{`"<3>"`}) {
		t.Errorf("the responses are %q and %q", ok, bad)
	}
	for _, refused := range []string{
		"reporter.result.topic.name=rows",
		"http.api.url=" + out.URL + "/${key}",
		"auth.type=OAUTH2",
		"regex.patterns=a",
	} {
		if _, err := c.try("HttpSinkConnector", settings+" "+refused); err == nil {
			t.Errorf("%s is accepted", refused)
		}
	}
}

func TestSourceCompresses(t *testing.T) {
	c := start(t)
	large := "count=3 topic.creation.default.partitions=1 topic.creation.default.max.message.bytes=2000 transforms=i transforms.i.type=InsertField$Value " +
		"transforms.i.static.field=f transforms.i.static.value=" + strings.Repeat("x", 50_000) + plainJSON
	c.await(c.put("Source", large), `"FAILED"`, "refuses a record")
	c.await(c.put("Source", large+" producer.override.compression.type=zstd"), `"records":3`, `"lag":0`, `"healthy":true`)
	if values := c.values("rows"); len(values) != 3 || len(values[2]) < 50_000 {
		t.Errorf("the topic has %d records", len(values))
	}
}

func TestGroupsOfNewTopics(t *testing.T) {
	for want, group := range map[int]string{2: "include=x,ro.*", 3: "include=.* topic.creation.g.exclude=rows"} {
		c := start(t)
		stored, err := c.try("Source", "count=1 _comment=x confluent.license=y topic.creation.default.partitions=3 topic.creation.groups=g "+
			"topic.creation.g.partitions=2 topic.creation.g.replication.factor=1 topic.creation.g."+group)
		c.must(err)
		c.await(stored.Connector, `"records":1`)
		if got := len(c.broker.Metadata.TopicOf("", "rows").Partitions); got != want || len(stored.Warnings) != 3 {
			t.Errorf("%s: %d partitions, and the warnings %q", group, got, stored.Warnings)
		}
		for _, refused := range []string{
			"topic.creation.h.partitions=1",
			"topic.creation.groups=g topic.creation.g.include=a topic.creation.g.nonsense=1",
		} {
			if _, err := c.try("Source", refused); err == nil {
				t.Errorf("%s is accepted", refused)
			}
		}
	}
}

func TestNamesOfDebezium1(t *testing.T) {
	for given, want := range map[string]string{"": "old", "new": "new"} {
		config, problems := plugin.Parse(connect.SettingsOf(builtIn()[0]), map[string]string{
			"connector.class": "PostgresConnector", "database.hostname": "h", "database.user": "u", "database.dbname": "d",
			"topic.prefix": given, "database.server.name": "old", "table.whitelist": "a", "plugin.name": "decoderbufs",
		})
		got := fmt.Sprint(config.String("topic.prefix"), config.List("table.include.list"), config.String("plugin.name"))
		if got != want+"[a]pgoutput" || slices.ContainsFunc(problems, func(p plugin.Problem) bool { return !p.Warning }) {
			t.Errorf("got %s, with %v", got, problems)
		}
	}
}

func TestLongPositionSurvivesRestarts(t *testing.T) {
	c := start(t)
	for _, count := range []string{"3000", "6000", "6001"} {
		c.await(c.put("Source", "hold=true count="+count+plainJSON), `"records":`+count+",", `"lag":0`, `"healthy":true`)
	}
	if n := len(c.values("rows")); n != 6001 {
		t.Errorf("the topic has %d records", n)
	}
}
