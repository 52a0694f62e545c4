package guardtest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/server/config"
)

// wantAnswers runs Redis commands and checks their responses. Its arguments alternate between a
// command and the expected prefix of the response.
func (n *node) wantAnswers(pairs ...string) {
	n.t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		if answer := n.askRedis(pairs[i]); !strings.HasPrefix(answer, pairs[i+1]) {
			n.t.Errorf("%s: got %q, want %q", pairs[i], answer, pairs[i+1])
		}
	}
}

func TestCompactedTopicRefusesTrimming(t *testing.T) {
	t.Parallel()
	n := start(t)
	topicWith(1, "cleanup.policy", "compact")(n, "latest")
	topicWith(1, "cleanup.policy", "compact,delete")(n, "both")
	refusal := n.askRedis("XTRIM latest MAXLEN 0")
	n.wantAnswers(
		"XTRIM latest MAXLEN 0", "-ERR", "XADD latest MAXLEN 1 * key k value v", refusal,
		"XADD latest MINID ~ 1 * key k value v", refusal, "XLEN latest", ":0",
		"XADD both * key a value v", "$", "XADD both MAXLEN 1 * key b value v", "$", "XLEN both", ":1",
	)
}

func TestPartitionKeyOfATopicWithOnePartition(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.wantAnswers(
		"XADD orders:{0} * a 1", "$", "XLEN orders", ":1", "DEL orders:{0}", "-ERR", "XLEN orders:{0}", ":1",
		"XADD plain * a 1", "$", "XLEN plain:{0}", ":0", // for a Redis stream, this is a separate key
		"XADD older:{0} * a 1", "$", "SET value:{0} v", "+OK",
	)
	n.createTopic("older", 1)
	n.createTopic("value", 1)
	n.wantAnswers("XLEN older:{0}", ":1", "XLEN older", ":0", "TYPE value:{0}", "+string")

	n.addPolicymaker("ann", ".*", topicRule("ann", topic, true))
	n.addPolicymaker("bob", ".*", topicRule("bob", "orders:{0}", true))
	n.addPolicymaker("eve", "^orders$")
	n.wantRedis(false, "ann", "XLEN orders:{0}")
	n.wantRedis(false, "bob", "XLEN orders")
	n.wantRedis(true, "eve", "XLEN orders:{0}")
}

func TestValueHidesALaterTopic(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.wantAnswers("SET lock v", "+OK")
	n.createTopic("lock", 1)
	n.seed("lock", testRecord("plain"))
	n.wantAnswers(
		"TYPE lock", "+string", "GET lock", "$1", "KEYS lock", "*1\r", "XLEN lock", "-WRONGTYPE 'lock' holds a string, which hides",
		"PEXPIRE lock 1000000000", ":1", "DEL lock", ":1", "XLEN lock", ":1", "TTL lock", ":-1", "SET lock v", "-WRONGTYPE",
	)
}

func TestSortedSetHidesALaterTopic(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.wantAnswers("ZADD delayed 1 a", ":1")
	n.createTopic("delayed", 1)
	n.seed("delayed", testRecord("plain"))
	n.wantAnswers(
		"TYPE delayed", "+zset", "XLEN delayed", "-WRONGTYPE 'delayed' holds a zset, which hides", "ZPOPMIN delayed", "*2",
		"XLEN delayed", ":1", "ZADD delayed 1 a", "-WRONGTYPE",
	)
}

// Creating a topic must not give access to another user's value or channel that is named like its partition.
func TestRightOnATopicCoversNoValue(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.wantAnswers("ZADD tasks:{0} 1 a", ":1", "SET tasks:{1} v", "+OK")
	n.createTopic("tasks", 3)
	n.addPolicymaker("eve", "^tasks$")
	for _, command := range []string{"ZPOPMIN tasks:{0}", "GET tasks:{1}", "DEL tasks:{0}", "SUBSCRIBE tasks:{2}", "PUBLISH tasks:{2} m"} {
		n.wantRedis(false, "eve", command)
	}
	n.wantRedis(true, "eve", "TYPE tasks:{2}")
}

func TestDistantExpiryIsListed(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.wantAnswers("ZADD far 1 a", ":1", "EXPIREAT far 1798472567000", ":1")
	if got := n.askHTTP("GET /v1/sorted-sets", ""); !strings.Contains(got, "9999-12-31T23:59:59Z") {
		t.Error(got)
	}
}

func TestOperatorsSeeSortedSets(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.wantAnswers("ZADD due 1 a 2 b", ":2", "SET text v", "+OK")
	compact := strings.NewReplacer(" ", "", "\n", "")
	for route, want := range map[string]string{
		"GET /v1/sorted-sets": `[{"name":"due","members":2,"bytes":514,"limitBytes":67108864}]`,
		"GET /metrics":        "polylog_redis_sorted_set_members 2\n#",
	} {
		if got := n.askHTTP(route, ""); !strings.Contains(compact.Replace(got), compact.Replace(want)) {
			t.Errorf("%s: got %.300q, want %q", route, got, want)
		}
	}
}

// Strings share their memory with sorted sets, so they can bring a small set near a refusal.
func TestFillRatioFollowsTheNearerLimit(t *testing.T) {
	t.Parallel()
	n := start(t, func(c *config.Config) { c.Memory.RefuseAbove = "4GiB" })
	n.wantAnswers("ZADD due 1 a", ":1", "SET text "+strings.Repeat("x", 10_000), "+OK")
	used, limit := n.Broker().Items.ItemMemory()
	_, rest, _ := strings.Cut(n.askHTTP("GET /metrics", ""), "\npolylog_redis_sorted_set_fill_ratio ")
	var got float64
	if _, err := fmt.Sscan(rest, &got); err != nil || got != float64(used)/float64(limit) {
		t.Errorf("the ratio is %v (%v), with %d of %d bytes used", got, err, used, limit)
	}
}

func TestKinesisDenialNamesAStream(t *testing.T) {
	t.Parallel()
	n := start(t)
	request := awsRequest(awsServices["kinesis"], "DescribeStream", `{"StreamName":"orders"}`, powerless, password)
	if answer := n.ask(&awsProtocol, n.connect(&awsProtocol, ""), request); !strings.Contains(answer, "access to stream 'orders'") {
		t.Error(answer)
	}
}
