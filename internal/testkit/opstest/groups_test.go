package opstest

import (
	"bufio"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func TestTopicsGroupsAndStreams(t *testing.T) {
	t.Parallel()
	everywhere(t, map[string]func(*node){
		"topics": manageTopics, "consumer groups": manageConsumerGroups, "lag in seconds": agreeOnLag, "share groups": showShareDeadLetters,
		"Redis streams": manageRedisStreams, "Kinesis streams": manageKinesisStreams, "an administrator": administerTopics,
	})
}

// threeWays is one operation, as the console, the command line and the API perform it.
type threeWays struct {
	page   string
	form   []string
	args   []string
	method string
	path   string
	body   string
}

// frontEnds names the fields of a threeWays that node.through uses.
var frontEnds = []string{"console", "cli", "api"}

// through performs an operation that must succeed through one front end.
func (n *node) through(frontEnd string, op threeWays) {
	n.t.Helper()
	switch frontEnd {
	case "console":
		n.submit(op.page, op.form...)
	case "cli":
		n.cli(op.args...)
	default:
		n.api(op.method, op.path, op.body)
	}
}

// texts returns its arguments, to keep the tables short.
func texts(all ...string) []string { return all }

// produceLines writes records with the command line.
func (n *node) produceLines(lines string, args ...string) {
	n.t.Helper()
	if _, errs, code := n.tryCLI(lines, append([]string{"produce"}, args...)...); code != 0 {
		n.t.Fatalf("produce %v: exit %d, %s", args, code, errs)
	}
}

// wantStatus checks the status of a request to the API.
func (n *node) wantStatus(want int, method, path, body string) {
	n.t.Helper()
	if status, response := n.tryAPI(method, path, body); status != want {
		n.t.Errorf("%s %s: status %d, want %d: %s", method, path, status, want, response)
	}
}

// redisCommand sends a Redis command that must succeed.
func (n *node) redisCommand(args ...string) {
	n.t.Helper()
	if line := n.tryRedis(args...); line[0] == '-' {
		n.t.Fatalf("%q: %q", args, line)
	}
}

// tryRedis sends a Redis command, and returns the first line of the reply.
func (n *node) tryRedis(args ...string) string {
	n.t.Helper()
	c := n.dial(n.Address("redis", false))
	fmt.Fprintf(c, "*%d\r\n", len(args))
	for _, arg := range args {
		fmt.Fprintf(c, "$%d\r\n%s\r\n", len(arg), arg)
	}
	line, err := bufio.NewReader(c).ReadString('\n')
	if err != nil {
		n.t.Fatalf("%q: %q, %v", args, line, err)
	}
	return line
}

func manageTopics(n *node) {
	for _, by := range frontEnds {
		name := "topic-" + by
		path := "/v1/topics/" + name
		n.through(by, threeWays{
			"/new-topic",
			texts("name", name, "partitions", "2", "keep", "86400000"),
			texts("topic", "create", name, "-p", "2", "-c", "retention.ms=86400000"),
			"PUT",
			path,
			`{"partitions":2,"settings":{"retention.ms":"86400000"}}`,
		})
		n.wantStatus(http.StatusConflict, "PUT", path, "")
		n.through(by, threeWays{
			"/grow-topic", texts("name", name, "partitions", "3"), texts("topic", "alter", name, "-p", "3"), "PATCH", path, `{"partitions":3}`,
		})
		n.through(by, threeWays{
			"/alter-topic",
			texts("name", name, "setting", "segment.ms", "value", "7654321"),
			texts("topic", "alter", name, "-c", "segment.ms=7654321"),
			"PATCH",
			path,
			`{"set":{"segment.ms":"7654321"}}`,
		})
		n.wantStatus(http.StatusBadRequest, "PATCH", path, `{"partitions":1,"set":{"segment.ms":"1000000"}}`)
		n.produceLines("a:1\n \nb:2\n", name, "-k", ":", "-p", "0")
		n.through(by, threeWays{
			"/empty-topic", texts("name", name), texts("topic", "trim", name, "--before", "end"), "POST", path + "/purge", "",
		})
		t := decoded[apitypes.Topic](n, n.api("GET", path, ""))
		if len(t.Partitions) != 3 || t.Partitions[0].Start != 2 || t.Partitions[0].End != 2 {
			n.t.Errorf("through the %s: %+v", by, t)
		}
		for _, shown := range texts(n.api("GET", "/v1/topics", ""), n.cli("topic", "describe", name), n.page("/topic", "name", name)) {
			n.contains(shown, name, "86400000", "7654321")
		}
		n.through(by, threeWays{"/delete-topic", texts("name", name), texts("topic", "delete", name), "DELETE", path, ""})
		n.wantStatus(http.StatusNotFound, "GET", path, "")
	}
}

// wantLag checks a group's lag in the API, in both commands and on the console's pages.
func (n *node) wantLag(name, stream string, want int64) {
	n.t.Helper()
	type lag struct {
		Name, Stream string
		Lag          int64
	}
	found := []lag{
		decoded[lag](n, n.api("GET", "/v1/groups/"+url.PathEscape(name)+"?"+form("stream", stream), "")),
		decoded[lag](n, n.cli("group", "describe", name, "-o", "json")),
	}
	for _, list := range texts(n.api("GET", "/v1/groups", ""), n.cli("group", "list", "-o", "json")) {
		for _, g := range decoded[[]lag](n, list) {
			if g.Name == name {
				found = append(found, g)
			}
		}
	}
	if w := (lag{name, stream, want}); fmt.Sprint(found) != fmt.Sprint([]lag{w, w, w, w}) {
		n.t.Errorf("the front ends show %v, want four times %v", found, w)
	}
	for _, page := range texts(n.page("/group", "name", name, "stream", stream), n.page("/groups", "find", name)) {
		var sum int64
		for _, cell := range regexp.MustCompile(`data-l="records">(\d+)<`).FindAllStringSubmatch(page, -1) {
			lag, _ := strconv.ParseInt(cell[1], 10, 64) // the pattern admits only digits
			sum += lag
		}
		n.contains(page, `data-l="records">`)
		if sum != want {
			n.t.Errorf("the console shows a lag of %d, want %d:\n%.8000s", sum, want, page)
		}
	}
}

func manageConsumerGroups(n *node) {
	n.produceLines("1\n2\n3\n", "invoices")
	for _, by := range frontEnds {
		name := "<b>счета/" + by
		path := "/v1/groups/" + url.PathEscape(name)
		n.through(by, threeWays{
			"/new-group", texts("name", name, "topic", "invoices"),
			texts("group", "create", name, "-t", "invoices"), "PUT", path, `{"topic":"invoices"}`,
		})
		n.wantStatus(http.StatusConflict, "PUT", path, `{"topic":"invoices","to":"end"}`)
		n.api("POST", path+"/seek", `{"to":"end","dryRun":true}`)
		n.page("/group", "name", name, "to", "end")
		n.wantLag(name, "", 3)
		n.through(by, threeWays{
			"/seek", texts("name", name, "to", "shift", "shift", "2"),
			texts("group", "seek", name, "--shift", "2"), "POST", path + "/seek", `{"shift":2}`,
		})
		n.wantLag(name, "", 1)
		const setting = "consumer.session.timeout.ms"
		n.through(by, threeWays{
			"/alter-group", texts("name", name, "setting", setting, "value", "54321"), texts("group", "alter", name, "-c", setting+"=54321"),
			"PATCH", path, `{"set":{"` + setting + `":"54321"}}`,
		})
		for _, shown := range texts(n.api("GET", path, ""), n.cli("group", "describe", name), n.page("/group", "name", name)) {
			n.contains(shown, "54321")
		}
		n.through(by, threeWays{"/delete-group", texts("name", name), texts("group", "delete", name), "DELETE", path, ""})
		n.wantStatus(http.StatusNotFound, "GET", path, "")
	}
}

// agreeOnLag: a record with a timestamp of 1970 has waited only since it was appended.
func agreeOnLag(n *node) {
	n.cli("topic", "create", "backfill", "--partitions", "1", "-c", "retention.ms=-1") // or retention would delete the old record
	n.produceLines("1000 old\n", "backfill", "-f", `%d %v\n`)
	n.cli("group", "create", "late", "-t", "backfill")
	for _, shown := range texts(n.cli("group", "describe", "late", "-o", "json"), n.api("GET", "/v1/groups/late", "")) {
		if g := decoded[apitypes.Group](n, shown); g.LagSeconds <= 0 || g.LagSeconds > 1e9 {
			n.t.Errorf("the lag is not measured from the append time: %s", shown)
		}
	}
}

func showShareDeadLetters(n *node) {
	n.produceLines("poison\n", "jobs")
	n.cli("group", "alter", "sharers", "-c", "share.auto.offset.reset=earliest")
	n.rejectFirstRecord("sharers", "jobs")
	n.eventually("the console shows the dead letter", func() bool { return strings.Contains(n.page("/dead-letters"), "sharers") })
	n.contains(n.page("/"), `<h2>share group "sharers" has 1`)
	n.contains(n.api("GET", "/v1/groups/sharers", ""), `"deadLetters": 1`)
	if out, _, code := n.tryCLI("", "check", "dead-letters", "sharers"); code == 0 || !strings.Contains(out, `share group "sharers" has 1`) {
		n.t.Errorf("health: exit %d, %s", code, out)
	}
	n.contains(n.submit("/redrive-group", "name", "sharers"), "1 record again")
	n.wantLag("sharers", "", 1)
	n.cli("check", "dead-letters", "sharers")
	n.api("POST", "/v1/groups/sharers/seek", `{"to":"end"}`)
	n.api("DELETE", "/v1/groups/sharers", "")
}

func manageRedisStreams(n *node) {
	for _, by := range frontEnds {
		name := "events:" + by
		path := "/v1/streams/" + name
		n.produceLines("other\n", "events."+by) // takes the stream's usual Kafka name
		n.through(by, threeWays{
			"/new-stream", texts("name", name, "type", "redis"), texts("stream", "create", name), "PUT", path, `{"type":"redis"}`,
		})
		for i := range 4 {
			n.redisCommand("XADD", name, fmt.Sprintf("%d-7", i+1), "value", "v"+strconv.Itoa(i+1))
		}
		if out := n.cli("consume", name, "--exit"); out != "v1\nv2\nv3\nv4\n" {
			n.t.Errorf("consume %s: %q", name, out)
		}
		manageRedisGroup(n, by, name)
		n.through(by, threeWays{
			"/trim-stream", texts("name", name, "keep", "2"), texts("stream", "trim", name, "--keep", "2"), "POST", path + "/trim", `{"keep":2}`,
		})
		for _, shown := range texts(n.api("GET", path+"/entries", ""), n.cli("stream", "entries", name), n.page("/stream", "name", name)) {
			n.contains(shown, "3-7", "v3", "4-7")
			if strings.Contains(shown, `"v2"`) {
				n.t.Errorf("a trimmed entry is shown:\n%s", shown)
			}
		}
		n.contains(n.cli("stream", "describe", name), "3-7", "4-7")
		for _, shown := range texts(n.api("GET", "/v1/streams", ""), n.cli("stream", "list"), n.page("/streams")) {
			n.contains(shown, name)
		}
		n.through(by, threeWays{"/delete-stream", texts("name", name), texts("stream", "delete", name), "DELETE", path, ""})
		n.wantStatus(http.StatusNotFound, "GET", path, "")
	}
}

// manageRedisGroup works on a stream with the entries 1-7 to 4-7.
func manageRedisGroup(n *node, by, stream string) {
	name := "workers-" + by
	do := func(page string, fields []string, verb string, args []string, method, action, body string) {
		n.t.Helper()
		n.through(by, threeWays{
			page, append(fields, "name", name, "stream", stream), append(texts("group", verb, name, "--stream", stream), args...),
			method, "/v1/groups/" + name + action + "stream=" + stream, body,
		})
	}
	do("/new-group", nil, "create", nil, "PUT", "?", "")
	n.wantLag(name, stream, 4)
	n.redisCommand("XREADGROUP", "GROUP", name, "ann", "COUNT", "2", "STREAMS", stream, ">")
	n.wantStatus(http.StatusConflict, "DELETE", "/v1/groups/"+name+"/consumers?consumer=ann&stream="+stream, "")
	do("/ack-entries", texts("id", "1-7"), "ack", texts("1-7"), "POST", "/ack?", `{"ids":["1-7"]}`)
	do("/claim-entries", texts("id", "2-7", "consumer", "bob"), "claim",
		texts("bob", "2-7"), "POST", "/claim?", `{"ids":["2-7"],"consumer":"bob"}`)
	do("/delete-consumer", texts("consumer", "ann"), "delete-consumer", texts("ann"), "DELETE", "/consumers?consumer=ann&", "")
	for _, shown := range texts(n.api("GET", "/v1/groups/"+name+"/pending?stream="+stream, ""),
		n.cli("group", "pending", name, "--stream", stream, "-o", "json")) {
		all := decoded[[]apitypes.PendingEntry](n, shown)
		if len(all) != 1 || all[0].ID != "2-7" || all[0].Consumer != "bob" || all[0].Deliveries != 1 {
			n.t.Errorf("pending after the %s: %s", by, shown)
		}
	}
	n.contains(n.page("/group", "name", name, "stream", stream), "<code>2-7</code>", "bob")
	if out := n.cli("group", "describe", name); !strings.Contains(out, "bob") || strings.Contains(out, "ann") {
		n.t.Errorf("the consumers after the %s:\n%s", by, out)
	}
	do("/seek", texts("to", "shift", "shift", "1"), "seek", texts("--to", "4-7"), "POST", "/seek?", `{"to":"end","shift":-1}`)
	n.wantLag(name, stream, 1)
	n.contains(n.page("/stream", "name", stream), name)
	do("/delete-group", nil, "delete", nil, "DELETE", "?", "")
	n.wantStatus(http.StatusNotFound, "GET", "/v1/groups/"+name+"?stream="+stream, "")
}

func manageKinesisStreams(n *node) {
	for _, by := range frontEnds {
		name := "clicks-" + by
		path, ref := "/v1/streams/"+name, `{"StreamName":"`+name+`"`
		n.through(by, threeWays{
			"/new-stream", texts("name", name, "type", "kinesis"),
			texts("stream", "create", name, "--type", "kinesis"), "PUT", path, `{"type":"kinesis"}`,
		})
		n.aws("Kinesis_20131202.PutRecord", ref+`,"PartitionKey":"k","Data":"aGk="}`)
		n.wantStatus(http.StatusBadRequest, "PATCH", path, `{"shards":5,"retentionHours":1}`)
		n.through(by, threeWays{
			"/alter-stream",
			texts("name", name, "shards", "2", "hours", "48"),
			texts("stream", "alter", name, "--shards", "2", "--retention-hours", "48"),
			"PATCH",
			path,
			`{"shards":2,"retentionHours":48}`,
		})
		consumer := path + "/consumers?consumer=reports"
		n.through(by, threeWays{
			"/register-consumer", texts("name", name, "consumer", "reports"), texts("stream", "register", name, "reports"), "PUT", consumer, "",
		})
		n.wantStatus(http.StatusConflict, "PUT", consumer, "")
		n.contains(n.aws("Kinesis_20131202.DescribeStreamSummary", ref+"}"),
			`"OpenShardCount":2`, `"RetentionPeriodHours":48`, `"ConsumerCount":1`)
		s := decoded[apitypes.Stream](n, n.api("GET", path, ""))
		if len(s.Shards) != 3 || s.Shards[0].Open || s.Shards[0].Records != 1 || s.Entries != 1 {
			n.t.Errorf("through the %s: %+v", by, s)
		}
		for _, shown := range texts(n.cli("stream", "describe", name), n.page("/stream", "name", name)) {
			n.contains(shown, "shardId-000000000002", "reports")
		}
		n.through(by, threeWays{
			"/deregister-consumer", texts("name", name, "consumer", "reports"),
			texts("stream", "deregister", name, "reports"), "DELETE", consumer, "",
		})
		n.wantStatus(http.StatusNotFound, "DELETE", consumer, "")
		n.through(by, threeWays{"/delete-stream", texts("name", name), texts("stream", "delete", name), "DELETE", path, ""})
		n.wantStatus(http.StatusNotFound, "GET", path, "")
	}
}

// administerTopics: the tag administrator covers managing a topic, but not its records.
func administerTopics(n *node) {
	n.api("PUT", "/v1/users/boss", `{"password":"secret","tags":["administrator"]}`)
	const login = "--user=boss:secret"
	n.cli("topic", "create", "managed", login)
	n.contains(n.cli("topic", "list", login), "managed")
	n.cli("topic", "describe", "managed", login)
	if _, _, code := n.tryCLI("x\n", "produce", "managed", login); code == 0 {
		n.t.Error("an administrator without permissions has written a record")
	}
	n.cli("topic", "delete", "managed", login)
}
