package mirror

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (n node) execute(script string) {
	n.t.Helper()
	_, err := n.SQL().Execute(script)
	check(n.t, err)
}

func (n node) awaitRows(query string, want ...string) {
	n.t.Helper()
	await(n.t, func() string {
		rows, err := n.SQL().Rows(query)
		slices.Sort(rows)
		return unless(err == nil && slices.Equal(rows, want), "%s has %q (%v), want %q", query, rows, err, want)
	})
}

func (n node) awaitJobs(want string) {
	n.t.Helper()
	await(n.t, func() string {
		var names []string
		for _, j := range n.status().Jobs {
			names = append(names, j.Name)
		}
		return unless(strings.Join(names, " ") == want, "the inactive jobs are %q, want %q", names, want)
	})
}

// startReceiver starts an HTTP server. The function returns all bodies that it has received.
func startReceiver(t *testing.T) (url string, received func() string) {
	var mu sync.Mutex
	var all []byte
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		mu.Lock()
		defer mu.Unlock()
		all = append(all, body...)
	}))
	t.Cleanup(server.Close)
	return server.URL, func() string {
		mu.Lock()
		defer mu.Unlock()
		return string(all)
	}
}

// A standby holds its source's SQL and connectors without running or showing them, and starts them on request.
func TestStandbyStartsJobs(t *testing.T) {
	t.Parallel()
	const secret = "the-receivers-password"
	receiver, received := startReceiver(t)
	source, target := start(t), start(t)
	source.execute(`
		CREATE STREAM clicks (page STRING) WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='JSON', PARTITIONS=1);
		CREATE STREAM old (page STRING) WITH (KAFKA_TOPIC='trimmed', VALUE_FORMAT='JSON', PARTITIONS=1);
		CREATE STREAM taken (page STRING) WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='JSON');
		CREATE STREAM dropped (page STRING) WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='JSON');
		CREATE STREAM pages WITH (KAFKA_TOPIC='pages') AS SELECT page FROM clicks;
		CREATE TABLE counts WITH (KAFKA_TOPIC='counts') AS SELECT page, COUNT(*) AS n FROM pages GROUP BY page;
		CREATE TABLE partial WITH (KAFKA_TOPIC='partial') AS SELECT page, COUNT(*) AS n FROM old GROUP BY page;
		INSERT INTO clicks VALUES ('a'); INSERT INTO clicks VALUES ('a'); INSERT INTO old VALUES ('x'); INSERT INTO old VALUES ('y'); FLUSH;`)
	source.run("topic trim trimmed --before 1")
	source.run("connector create hook connector.class=HttpSink topics=clicks value.converter=StringConverter key.converter=StringConverter",
		"url="+receiver, "header.Authorization=Bearer "+secret)
	target.mirror(source.HTTP())
	target.awaitJobs("CLICKS DROPPED OLD TAKEN PAGES PARTIAL COUNTS hook")
	source.execute("DROP STREAM dropped;")
	target.awaitJobs("CLICKS OLD TAKEN PAGES PARTIAL COUNTS hook")
	target.awaitTopic("counts", apitypes.TopicFollowing, "")
	kafka := connect(t, target.Kafka())
	await(t, func() string {
		offsets := kafka.committed("connect-hook")
		return unless(strings.HasPrefix(offsets, "2 "), "the sink's copied offsets are %q", offsets)
	})

	target.awaitPrinted("table query 'COUNTS'", "check mirrors")
	target.refuses("first promote or fail over", "mirror start-jobs "+name+" --streams latest")
	shown := target.run("connector list") + target.run("mirror status "+name) + target.run("definitions export") +
		target.shows("GET", "/mirror?name="+name, "", "Inactive jobs")
	target.shows("GET", "/metrics/per-object", "", `polylog_mirror_inactive_jobs{mirror="old"} 7`)
	if strings.Contains(shown+target.Log(), secret) || strings.Contains(shown, "SELECT") ||
		strings.Contains(target.run("connector list"), "hook") {
		t.Errorf("a definition is shown, or has been executed:\n%s", shown)
	}
	source.Stop()
	target.prints("sink 'hook'", "mirror failover "+name)
	target.refuses("start-jobs", "check mirrors")

	startJobs := "mirror start-jobs " + name
	target.prints("blocked", startJobs+" --dry-run")
	target.refuses("choose --streams", startJobs)
	target.refuses("input 'trimmed'", startJobs+" --streams latest")
	target.refuses("no inactive job 'none'", startJobs+" none")
	target.awaitJobs("CLICKS OLD TAKEN PAGES PARTIAL COUNTS hook")
	target.execute("CREATE STREAM taken (other INT) WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='JSON');")
	target.refuses("another definition has its name", startJobs+" --streams latest --accept-removed-input")
	target.awaitJobs("TAKEN")
	target.shows("POST", "/start-mirror-jobs", "name="+name+"&jobs=TAKEN&discard=on", "discarded 1 job")
	target.prints("no job is inactive", startJobs)
	target.run("check mirrors")

	target.execute("INSERT INTO clicks VALUES ('b');")
	target.awaitRows("SELECT page, n FROM counts;", `["a",2]`, `["b",1]`)
	target.awaitRows("SELECT page, n FROM partial;", `["y",1]`)
	await(t, func() string {
		all := received()
		return unless(strings.Count(all, `"a"`) == 2 && strings.Count(all, `"b"`) == 1, "the sinks of both sites have sent %s", all)
	})
}

// A query never gets the rights of a local user who has its owner's name, and a deleted mirror leaves no definition.
func TestStartedJobsKeepTheirRights(t *testing.T) {
	t.Parallel()
	source, target := start(t), start(t)
	for _, user := range []string{"copied", "local"} {
		source.pipe("a password\n", "user create "+user+" --tag management")
		source.run("permission set " + user + " --configure .* --write .* --read .*")
		client := source.SQL()
		client.User, client.Password = user, "a password"
		_, err := client.Execute(fmt.Sprintf(`CREATE STREAM %[1]s_in (v INT) WITH (KAFKA_TOPIC='%[1]s', VALUE_FORMAT='JSON', PARTITIONS=1);
			CREATE STREAM %[1]s_out AS SELECT v FROM %[1]s_in; INSERT INTO %[1]s_in VALUES (1); FLUSH;`, user))
		check(t, err)
	}
	source.execute("CREATE TYPE unused AS INT;")
	target.pipe("another password\n", "user create local --tag administrator")
	target.mirror(source.HTTP())
	target.awaitJobs("UNUSED COPIED_IN LOCAL_IN COPIED_OUT LOCAL_OUT")
	for _, topic := range []string{"copied", "local", "COPIED_OUT", "LOCAL_OUT"} {
		target.awaitTopic(topic, apitypes.TopicFollowing, "")
	}
	target.run("mirror failover " + name)
	target.prints("its owner 'local' was not copied", "mirror start-jobs "+name+" --streams earliest COPIED_IN LOCAL_IN COPIED_OUT LOCAL_OUT")
	target.awaitRows("SELECT v FROM copied_out;", "[1]", "[1]")
	target.awaitRows("SELECT v FROM local_out;", "[1]")
	if exported := target.run("definitions export"); strings.Count(exported, "owner_deleted") != 2 {
		t.Errorf("the local user's name has made it an owner:\n%s", exported)
	}
	target.prints("type 'UNUSED'", "mirror delete "+name)
	if left := target.shows("GET", "/v1/mirror/definitions", "", "jobs"); strings.Contains(left, "UNUSED") {
		t.Errorf("the deleted mirror has left a job: %s", left)
	}
}

// Without DescribeConfigs a mirror copies the records, says what it lacks, and gets the settings once it may.
func TestMirrorWithoutDescribeConfigs(t *testing.T) {
	t.Parallel()
	source, target := start(t), start(t)
	source.pipe("word\n", "user create copier")
	source.run("permission allow copier read --topic *")
	for _, topic := range []string{"hidden", "later"} {
		source.run("topic create " + topic + " --partitions 1 -c cleanup.policy=compact")
		source.pipe("key:value\n", "produce "+topic+" -k :")
	}
	target.prints("refuses DescribeConfigs for some topics (2",
		"mirror create "+name+" --interval 200ms --groups= --from-user copier:word --from "+source.Kafka())
	target.awaitTopic("later", apitypes.TopicFollowing, "other settings are not copied")
	awaitEqual(connect(t, source.Kafka()), connect(t, target.Kafka()), "hidden")

	source.run("permission allow copier describe-configs --topic later")
	target.awaitPrinted("compact", "topic describe later")
	await(t, func() string {
		m := target.status()
		return unless(m.Problem() == "" && m.Topics[0].UnknownSettings && !m.Topics[1].UnknownSettings, "the status is %+v", m)
	})
	target.prints("'hidden' opens without the source's settings", "mirror failover "+name)
	out := target.run("topic describe hidden")
	if !strings.Contains(strings.Join(strings.Fields(strings.ReplaceAll(out, "=", " ")), " "), "retention.ms -1") {
		t.Errorf("the copy may lose records to retention:\n%s", out)
	}
}
