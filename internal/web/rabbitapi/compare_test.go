package rabbitapi_test

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func TestDryRunChecksFIFOTargetsAsTheImportDoes(t *testing.T) {
	// Each case replaces # with its number.
	const links = `"sns_subscriptions":[{"topic":"t#.fifo","queue":"q#"}],"bindings":[
		{"vhost":"/","source":"t#.fifo","destination":"q#","arguments":{"x-sns-RawMessageDelivery":"false"}},
		{"vhost":"/","source":"t#.fifo","destination":"q#","routing_key":"plain"}]`
	m, n := start(t), 0
	file := func(lists string) string { return "{" + strings.ReplaceAll(lists, "#", strconv.Itoa(n)) + "}" }
	for _, topic := range []string{
		`"sns_topics":[{"name":"t#.fifo"}],`,
		`"exchanges":[{"vhost":"/","name":"t#.fifo","type":"fanout","arguments":{"x-sns-FifoTopic":"true"}}],`,
	} {
		for target, failures := range map[string]int64{
			`"topics":[{"name":"q#"}],`:                                                0,
			`"topics":[{"name":"q#","partitions":2}],`:                                 3,
			`"topics":[{"name":"q#","partitions":2}],"redis_streams":[{"name":"q#"}],`: 3,
			`"kinesis_streams":[{"name":"q#","shards":1}],`:                            0,
			`"kinesis_streams":[{"name":"q#","shards":2}],`:                            3,
			`"kinesis_streams":[{"name":"q#","mode":"ON_DEMAND"}],`:                    3,
		} {
			for onServer, inFile := range map[string]string{"": topic + target, topic: target, target: topic, topic + target: ""} {
				n++
				m.ok(204, "POST", "/api/definitions", file(strings.TrimSuffix(onServer, ",")))
				var dry apitypes.Comparison
				if err := json.Unmarshal([]byte(m.ok(200, "POST", "/api/compare-definitions", file(inFile+links))), &dry); err != nil {
					t.Fatal(err)
				}
				report := m.imported("/api/definitions", file(inFile+links))
				failed := slices.DeleteFunc(report.LeftOut, func(x apitypes.LeftOut) bool { return !x.Failed })
				if dry.Failed != failures || !slices.Equal(dry.Different, failed) {
					t.Errorf("server %s file %s\ndry run: %v\nimport:  %v", onServer, inFile, dry.Different, failed)
				}
			}
		}
	}
}
