package opstest

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/server/config"
)

func TestTrash(t *testing.T) {
	t.Parallel()
	everywhere(t, map[string]func(*node){
		"front ends": trashThroughEachFrontEnd, "queue": trashOfAQueue, "name taken": trashWithATakenName,
		"query": trashUnderAQuery, "Redis": trashOfARedisStream,
	})
}

// inTrash returns the ids of the objects in the trash that have a name, the latest first.
func (n *node) inTrash(name string) (ids []string) {
	for _, x := range decoded[[]apitypes.Trashed](n, n.api("GET", "/v1/trash", "")) {
		if x.Name == name {
			ids = append(ids, fmt.Sprint(x.ID))
		}
	}
	return ids
}

// onlyInTrash returns the id of the one object in the trash that has a name.
func (n *node) onlyInTrash(name string) string {
	n.t.Helper()
	ids := n.inTrash(name)
	if len(ids) != 1 {
		n.t.Fatalf("the trash has %d objects called %s", len(ids), name)
	}
	return ids[0]
}

func trashThroughEachFrontEnd(n *node) {
	for _, by := range texts("console", "cli", "api") {
		name := "binned-by-" + by
		path := "/v1/topics/" + name
		remove := threeWays{"/delete-topic", texts("name", name), texts("topic", "delete", name), "DELETE", path, ""}
		n.cli("topic", "create", name, "-p", "1")
		n.produceLines("read\nunread\n", name)
		n.api("PUT", "/v1/groups/"+name, `{"topic":"`+name+`"}`)
		n.contains(n.page("/topic", "name", name), `data-load="deletion?name=`+name)
		n.contains(n.page("/deletion", "name", name), "It goes to the trash", "The group "+name)
		n.through(by, remove)
		n.wantStatus(http.StatusNotFound, "GET", path, "")
		id := n.onlyInTrash(name)
		n.contains(n.cli("trash", "list"), name)
		n.contains(n.page("/trash"), name)
		n.contains(n.api("GET", "/v1/messages?key=unread", ""), name, `"reason": "trashed"`)
		n.through(by, threeWays{
			"/restore-trashed", texts("id", id), texts("trash", "restore", name), "POST", "/v1/trash/" + id + "/restore", "{}",
		})
		n.contains(n.cli("consume", name, "--exit"), "read\nunread\n")
		n.contains(n.api("GET", "/v1/groups/"+name, ""), `"committed": 0`, `"lag": 2`)

		n.through(by, remove)
		n.through(by, threeWays{"/erase-trashed", texts("id", id), texts("trash", "erase", name), "DELETE", "/v1/trash/" + id, ""})
		n.wantStatus(http.StatusNotFound, "POST", "/v1/trash/"+id+"/restore", "{}")
		n.cli("topic", "create", name, "-p", "1")
		n.through(by, threeWays{
			"/delete-topic", texts("name", name, "permanent", "on"),
			texts("topic", "delete", name, "--permanent"), "DELETE", path + "?permanent=true", "",
		})
		if ids := n.inTrash(name); ids != nil {
			n.t.Errorf("through the %s, a permanent deletion leaves %v in the trash", by, ids)
		}
	}
	_, metrics := n.request("http", http.MethodGet, "/metrics", "")
	n.contains(metrics, `polylog_trash_erased_total{reason="requested"} 3`, "polylog_trash_objects ")
}

func trashOfAQueue(n *node) {
	n.cli("queue", "create", "binned-queue")
	n.cli("queue", "create", "binned-source", "--dead-letter-queue", "binned-queue")
	n.api("POST", "/v1/bindings", `{"source":"amq.fanout","destination":"binned-queue"}`)
	n.produceLines("waiting\n", "binned-queue")
	n.exits(0, "", "queue delete binned-queue --dry-run", "trash for 6h", "binding from amq.fanout", "dead-letter source binned-source")
	n.exits(0, "", "queue delete binned-queue --dry-run --permanent", "cannot be undone")
	n.cli("queue", "delete", "binned-queue")
	n.exits(0, "", "trash restore binned-queue --dry-run", "would be restored")
	n.exits(0, "", "trash restore binned-queue", "bindings restored: 1 of 1")
	n.contains(n.cli("queue", "peek", "binned-queue"), "waiting")
	n.exits(4, "", "trash restore binned-queue", "no such object")
}

func trashWithATakenName(n *node) {
	for _, value := range texts("old", "new") {
		n.tryCLI("", "topic", "delete", "binned-twice")
		n.cli("topic", "create", "binned-twice", "-p", "1")
		n.produceLines(value+"\n", "binned-twice")
	}
	n.wantStatus(http.StatusConflict, "POST", "/v1/trash/"+n.onlyInTrash("binned-twice")+"/restore", "{}")
	_, leave := n.joinAlone("of-the-new-one", "binned-twice", 0)
	n.wantStatus(http.StatusConflict, "POST", "/v1/trash/"+n.onlyInTrash("binned-twice")+"/restore", `{"replace":true}`)
	leave()
	n.exits(0, "", "trash restore binned-twice --replace", "had the name is in the trash",
		"takes its messages (up to 1) with it", "idempotent producers")
	n.cli("trash", "restore", "binned-twice", "--as", "binned-aside")
	if got := n.cli("consume", "binned-twice", "--exit") + n.cli("consume", "binned-aside", "--exit"); got != "old\nnew\n" {
		n.t.Errorf("the topics have %q", got)
	}
}

// A query continues with each row once, whether its source or its sink was deleted.
func trashUnderAQuery(n *node) {
	n.runSQL(`CREATE STREAM binned_in (v INT) WITH (KAFKA_TOPIC='binned_in', VALUE_FORMAT='JSON', PARTITIONS=1);
		CREATE STREAM binned_out WITH (KAFKA_TOPIC='binned_out') AS SELECT v FROM binned_in;
		INSERT INTO binned_in VALUES (1); FLUSH`)
	n.exits(0, "", "topic delete binned_in --dry-run --http "+n.Address("http", false), "the query CSAS_BINNED_OUT", "fails")
	for i, name := range texts("binned_in", "binned_out") {
		n.cli("topic", "delete", name)
		if name == "binned_out" {
			n.produceLines(`{"v":5}`+"\n", "binned_in")
		}
		n.eventually("the query fails", func() bool { return strings.Contains(n.cli("trash", "restore", name, "--dry-run"), "needs a resume") })
		n.exits(0, "", "trash restore --resume "+name, "is resumed")
		n.runSQL(fmt.Sprintf("INSERT INTO binned_in VALUES (%d); FLUSH", 2+i))
	}
	n.selects("SELECT v FROM binned_out", "1 2 5 3")
}

func trashOfARedisStream(n *node) {
	n.redisCommand("XADD", "binned:stream", "1-1", "f", "v")
	n.redisCommand("XGROUP", "CREATE", "binned:stream", "workers", "0")
	n.redisCommand("XREADGROUP", "GROUP", "workers", "c", "STREAMS", "binned:stream", ">")
	n.exits(0, "", "stream delete binned:stream --dry-run", "the group workers")
	n.cli("stream", "delete", "binned:stream")
	got := texts(n.tryRedis("EXISTS", "binned:stream"))
	n.cli("trash", "restore", "binned:stream")
	got = append(got, n.tryRedis("XLEN", "binned:stream"), n.tryRedis("XACK", "binned:stream", "workers", "1-1"))
	if !slices.Equal(got, texts(":0\r\n", ":1\r\n", ":1\r\n")) {
		n.t.Errorf("EXISTS in the trash, then XLEN and XACK: %q", got)
	}
}

func TestWithoutATrash(t *testing.T) {
	t.Parallel()
	n := startNode(t, "", func(c *config.Config) { c.Trash.Retention = "0" })
	n.cli("queue", "create", "gone")
	n.exits(0, "", "queue delete gone --dry-run", "cannot be undone: trash.retention is 0")
	n.cli("queue", "delete", "gone")
	n.exits(4, "", "trash restore gone", "no such object")
}
