package opstest

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func TestPartsOfObjects(t *testing.T) {
	t.Parallel()
	everywhere(t, map[string]func(*node){
		"trim": trimTopics, "offsets": deleteOffsets, "shards": splitAndMerge, "reserved names": refuseReservedNames,
		"shared dead-letter target": countSharedDeadLetters,
	})
}

func trimTopics(n *node) {
	for _, by := range frontEnds {
		name := "trimmed-" + by
		path := "/v1/topics/" + name
		n.api("PUT", path, `{"partitions":2}`)
		n.produceLines("1\n2\n3\n", name, "-p", "0")
		n.produceLines("1\n", name, "-p", "1")
		wantStarts := func(first, second int64) {
			if t := decoded[apitypes.Topic](n, n.api("GET", path, "")); t.Partitions[0].Start != first || t.Partitions[1].Start != second {
				n.t.Errorf("through the %s: %+v, want the starts %d and %d", by, t, first, second)
			}
		}
		n.wantStatus(http.StatusBadRequest, "POST", path+"/trim", `{"before":4}`)
		n.wantStatus(http.StatusBadRequest, "POST", path+"/trim", `{"before":-1}`)
		n.wantStatus(http.StatusNotFound, "POST", path+"/trim", `{"before":1,"partitions":[0,2]}`)
		wantStarts(0, 0)
		n.through(by, threeWays{
			"/trim-topic", texts("name", name, "before", "1", "partition", "0"), texts("topic", "trim", name, "--before", "1", "-p", "0"),
			"POST", path + "/trim", `{"before":1,"partitions":[0]}`,
		})
		wantStarts(1, 0)
		n.through(by, threeWays{
			"/trim-topic", texts("name", name, "before", "2"), texts("topic", "trim", name, "--before", "2"), "POST", path + "/trim", `{"before":2}`,
		})
		wantStarts(2, 1)
	}
}

func deleteOffsets(n *node) {
	n.produceLines("1\n", "kept")
	n.produceLines("1\n", "dropped")
	for _, by := range frontEnds {
		name := "reader-" + by
		path := "/v1/groups/" + name
		n.api("PUT", path, `{"topic":"kept"}`)
		n.cli("group", "seek", name, "--topic", "dropped", "--to", "start")
		n.wantStatus(http.StatusBadRequest, "DELETE", path+"/offsets", "")
		n.through(by, threeWays{
			"/delete-offsets", texts("name", name, "topic", "dropped"), texts("group", "delete", name, "--topic", "dropped"),
			"DELETE", path + "/offsets?topic=dropped", "",
		})
		if g := decoded[apitypes.Group](n, n.api("GET", path, "")); len(g.Partitions) != 1 || g.Partitions[0].Topic != "kept" {
			n.t.Errorf("through the %s: %+v", by, g)
		}
		n.wantStatus(http.StatusNotFound, "DELETE", path+"/offsets?topic=dropped", "")
	}
	n.cli("group", "alter", "sharing", "-c", "share.auto.offset.reset=earliest")
	n.rejectFirstRecord("sharing", "dropped")
	n.api("DELETE", "/v1/groups/sharing/offsets?topic=dropped", "")
	n.wantStatus(http.StatusNotFound, "DELETE", "/v1/groups/sharing/offsets?topic=dropped", "")
}

func splitAndMerge(n *node) {
	const first, left, right = "shardId-000000000000", "shardId-000000000001", "shardId-000000000002"
	for _, by := range frontEnds {
		name := "resharded-" + by
		path := "/v1/streams/" + name
		n.api("PUT", path, `{"type":"kinesis"}`)
		n.wantStatus(http.StatusBadRequest, "POST", path+"/split", `{"shard":"`+first+`","hashKey":"x"}`)
		n.wantStatus(http.StatusNotFound, "POST", path+"/split", `{"shard":"`+left+`"}`)
		n.through(by, threeWays{
			"/split-shard", texts("name", name, "shard", first), texts("stream", "split", name, first),
			"POST", path + "/split", `{"shard":"` + first + `"}`,
		})
		const middle = "170141183460469231731687303715884105728" // 2^127
		if s := decoded[apitypes.Stream](n, n.api("GET", path, "")); s.OpenShards != 2 || s.Shards[2].FirstKey != middle {
			n.t.Errorf("split through the %s: %+v", by, s)
		}
		n.contains(n.page("/stream", "name", name), left+" and "+right)
		n.through(by, threeWays{
			"/merge-shards", texts("name", name, "shards", left+" and "+right), texts("stream", "merge", name, right, left),
			"POST", path + "/merge", `{"shard":"` + left + `","adjacent":"` + right + `"}`,
		})
		n.cli("stream", "split", name, "shardId-000000000003", "--hash-key", "1000")
		s := decoded[apitypes.Stream](n, n.api("GET", path, ""))
		if len(s.Shards) != 6 || len(s.Shards[3].Parents) != 2 || s.Shards[5].FirstKey != "1000" {
			n.t.Errorf("merged through the %s: %+v", by, s)
		}
	}
}

func refuseReservedNames(n *node) {
	const refusal = "name 'amq.x' contains reserved prefix"
	n.wantStatus(http.StatusForbidden, "PUT", "/v1/queues/amq.x", "")
	_, page := n.trySubmit("/new-queue", "name", "amq.x")
	_, errs, _ := n.tryCLI("", "queue", "create", "amq.x")
	_, answer := n.as("guest:guest").tryAPI("PUT", "/api/queues/%2F/amq.x", "")
	for _, shown := range texts(page, errs, answer) {
		n.contains(shown, refusal)
	}
	n.wantStatus(http.StatusNotFound, "GET", "/v1/queues/amq.x", "")
}

func countSharedDeadLetters(n *node) {
	n.api("PUT", "/v1/queues/parked", `{"durable":true}`)
	deadLetter := func(source string, count int) {
		n.api("PUT", "/v1/queues/"+source, `{"arguments":{"x-dead-letter-exchange":"","x-dead-letter-routing-key":"parked","x-message-ttl":1}}`)
		for range count {
			n.api("POST", "/v1/queues/"+source+"/messages", `"x"`)
		}
		n.eventually("the source shows its dead letters", func() bool {
			return strings.Contains(n.page("/queue", "name", source), fmt.Sprintf(">%d dead letters since", count))
		})
	}
	deadLetter("early", 3)
	n.eventually("the queue is purged", func() bool {
		n.api("POST", "/v1/queues/parked/purge", "")
		return !strings.Contains(n.page("/queue", "name", "early"), "They are kept in")
	})
	deadLetter("late", 2)
	if page := n.page("/queue", "name", "early"); strings.Contains(page, "They are kept in") {
		n.t.Errorf("the dead letters of another queue are counted:\n%s", page)
	}
}
