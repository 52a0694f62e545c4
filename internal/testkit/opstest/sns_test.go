package opstest

import (
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"testing"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (n *node) snsTopic(path string) apitypes.SNSTopic {
	n.t.Helper()
	return decoded[apitypes.SNSTopic](n, n.api("GET", "/v1/sns-topics/"+path, ""))
}

// publishSNS publishes a message with the attribute "kind" as an SNS client does.
func (n *node) publishSNS(topic, body, kind string) {
	n.t.Helper()
	const attribute = "MessageAttributes.entry.1."
	status, response := n.request("aws", http.MethodPost, "/", form(
		"Action", "Publish", "Version", "2010-03-31", "TopicArn", "arn:aws:sns:us-east-1:000000000000:"+topic, "Message", body,
		attribute+"Name", "kind", attribute+"Value.DataType", "String", attribute+"Value.StringValue", kind,
	), "Content-Type", "application/x-www-form-urlencoded")
	n.succeeded("Publish", status, response)
}

func TestSNS(t *testing.T) {
	t.Parallel()
	everywhere(t, map[string]func(*node){
		"front ends":  manageSNS,
		"definitions": defineSNS,
		"bindings":    compareSNSBindings,
		"refusals":    refuseSNS,
		"dry run":     refuseInDryRun,
	})
}

func manageSNS(n *node) {
	const paid, nested = `{"kind":["paid"]}`, `{"sum":{"net":[1]}}`
	for _, by := range frontEnds {
		name := "orders-" + by
		path := "/v1/sns-topics/" + name
		one := path + "/subscriptions?subscription=" + name
		n.api("PUT", "/v1/queues/"+name, `{"type":"sqs"}`)
		n.through(by, threeWays{"/new-exchange", texts("name", name, "type", "sns"), texts("sns", "create", name), "PUT", path, ""})
		n.through(by, threeWays{
			"/alter-sns-topic", texts("name", name, "kind", "tag", "key", "team", "value", "a=b"), texts("sns", "alter", name, "--tag", "team=a=b"),
			"PATCH", path, `{"tags":{"team":"a=b"}}`,
		})
		n.through(by, threeWays{
			"/subscribe",
			texts("name", name, "queue", name, "raw", "true", "filter", paid),
			texts("sns", "subscribe", name, name, "--raw", "--filter", paid),
			"POST",
			path + "/subscriptions",
			fmt.Sprintf(`{"queue":%q,"attributes":{"RawMessageDelivery":"true","FilterPolicy":%q}}`, name, paid),
		})
		before := n.snsTopic(name)
		s := before.Subscriptions
		if !maps.Equal(before.Tags, map[string]string{"team": "a=b"}) || len(s) != 1 || !s[0].Raw() || s[0].Filter() != paid {
			n.t.Fatalf("through the %s: %+v", by, before)
		}
		n.contains(n.page("/exchange", "name", name), "and SNS topic", paid, "Raw", "a=b", "by filter policy")
		n.contains(n.cli("sns", "describe", name), paid, "raw", "team=a=b")
		n.contains(n.cli("sns", "list"), name)
		n.publishSNS(name, "wanted", "paid")
		n.publishSNS(name, "unwanted", "open")
		n.publishSNS(name, "unwanted", "lost")

		n.through(by, threeWays{
			"/alter-subscription",
			texts("name", name, "subscription", before.Subscriptions[0].ID, "raw", "false", "filter", nested, "scope", "MessageBody"),
			texts("sns", "alter-subscription", name, name, "--raw=false", "--filter", nested, "--filter-scope", "body"),
			"PATCH",
			one,
			fmt.Sprintf(`{"attributes":{"RawMessageDelivery":"false","FilterPolicyScope":"MessageBody","FilterPolicy":%q}}`, nested),
		})
		if s := n.snsTopic(name).Subscriptions[0]; s.ID != before.Subscriptions[0].ID || s.Raw() || !s.FiltersBody() || s.Filter() != nested {
			n.t.Errorf("changed through the %s: %+v", by, s)
		}
		n.through(by, threeWays{
			"/alter-subscription",
			texts("name", name, "subscription", name, "raw", "false"),
			texts("sns", "alter-subscription", name, name, "--no-filter"),
			"PATCH",
			one,
			`{"attributes":{"FilterPolicy":""}}`,
		})
		if s := n.snsTopic(name).Subscriptions[0]; s.Filter() != "" {
			n.t.Errorf("the filter stays, through the %s: %+v", by, s)
		}
		n.through(by, threeWays{
			"/unsubscribe", texts("name", name, "subscription", name), texts("sns", "unsubscribe", name, name), "DELETE", one, "",
		})
		n.wantStatus(http.StatusNotFound, "DELETE", one, "")
		n.through(by, threeWays{"/delete-exchange", texts("name", name), texts("sns", "delete", name), "DELETE", path, ""})
		n.wantStatus(http.StatusNotFound, "GET", path, "")
	}
	n.contains(n.api("GET", "/metrics", ""), "polylog_sns_published_total 9\n",
		"polylog_sns_delivered_total 3\n", "polylog_sns_filtered_total 6\n")
}

func refuseSNS(n *node) {
	n.api("PUT", "/v1/queues/inbox", `{"type":"sqs"}`)
	n.cli("exchange", "create", "routed", "--type", "topic")
	n.cli("sns", "create", "news", "--attribute", "DisplayName=News")
	n.contains(n.cli("sns", "create", "news"), "exists already")
	n.wantStatus(http.StatusConflict, "PUT", "/v1/sns-topics/news", `{"attributes":{"DisplayName":"Other"}}`)
	n.wantStatus(http.StatusConflict, "PUT", "/v1/sns-topics/routed", "")
	n.wantStatus(http.StatusNotFound, "DELETE", "/v1/sns-topics/routed", "")
	n.wantStatus(http.StatusBadRequest, "PUT", "/v1/sns-topics/a:b", "")
	n.wantStatus(http.StatusBadRequest, "PATCH", "/v1/sns-topics/news", "")
	n.wantStatus(http.StatusNotFound, "POST", "/v1/sns-topics/news/subscriptions", `{"queue":"nowhere"}`)
	n.wantStatus(http.StatusBadRequest, "POST", "/v1/sns-topics/news/subscriptions", `{"queue":"inbox","attributes":{"FilterPolicy":"[]"}}`)
	if _, _, code := n.tryCLI("", "sns", "subscribe", "news", "inbox", "--filter", ""); code == 0 {
		n.t.Error("an empty --filter subscribes to everything")
	}

	// Subscriptions need the right to write to the queue, beside that to read the topic.
	n.api("PUT", "/v1/users/reader", `{"password":"pw","tags":["management"]}`)
	n.api("PUT", "/v1/users/reader/permission", `{"read":".*"}`)
	n.cli("sns", "subscribe", "news", "inbox")
	for _, route := range texts("/subscribe", "/alter-subscription", "/unsubscribe", "/alter-sns-topic") {
		status, _ := n.as("reader:pw").trySubmit(route, "name", "news", "queue", "inbox", "subscription", "inbox", "raw", "true")
		if status != http.StatusForbidden {
			n.t.Errorf("%s by a reader: status %d", route, status)
		}
	}
}

func defineSNS(n *node) {
	const file = `{"sqs_queues": [{"name": "ledger.fifo"}],
		"sns_topics": [{"name": "payments.fifo", "attributes": {"ContentBasedDeduplication": true}, "tags": {"team": "shop"}}],
		"sns_subscriptions": [{"topic": "payments.fifo", "queue": "ledger.fifo", "attributes": {"FilterPolicy": {"kind": ["paid"]}}}]}`
	run := func(file, vhost string, flags ...string) string {
		out, errs, code := n.tryCLI(file, append(texts("definitions", "import", "-", "--vhost", vhost), flags...)...)
		if code != 0 {
			n.t.Fatalf("%s%s", out, errs)
		}
		return out
	}
	n.cli("vhost", "create", "first")
	n.cli("vhost", "create", "second")
	n.contains(run(file, "first", "--dry-run"), "SNS topic 'payments.fifo' in vhost 'first': missing",
		"subscription of queue 'ledger.fifo'", "0 definitions as on")
	n.wantStatus(http.StatusNotFound, "GET", "/v1/sns-topics/payments.fifo?tenant=first", "")
	run(file, "first")
	want, exported := n.snsTopic("payments.fifo?tenant=first"), n.cli("definitions", "export", "--vhost", "first")
	if !want.FIFO || len(want.Subscriptions) != 1 || want.Subscriptions[0].Raw() || want.Subscriptions[0].Filter() != `{"kind":["paid"]}` {
		n.t.Fatalf("imported: %+v", want)
	}
	for _, again := range texts(file, exported) {
		n.contains(run(again, "first", "--dry-run"), "3 definitions as on the server")
		if out := run(again, "first"); out != "imported -: 3 definitions\n" || n.cli("definitions", "export", "--vhost", "first") != exported {
			n.t.Errorf("a second import changes something: %s", out)
		}
	}
	run(exported, "second")
	want.Tenant = "second"
	if !reflect.DeepEqual(n.snsTopic("payments.fifo?tenant=second"), want) {
		n.t.Errorf("the export of %+v gives %+v", want, n.snsTopic("payments.fifo?tenant=second"))
	}

	n.cli("sns", "alter", "payments.fifo", "--vhost", "first", "--untag", "team")
	n.cli("sns", "alter-subscription", "payments.fifo", "ledger.fifo", "--vhost", "first", "--no-filter")
	for _, again := range texts(file, exported) {
		for _, out := range texts(run(again, "first", "--dry-run"), run(again, "first")) {
			n.contains(out, "different tags", "different attributes: FilterPolicy")
		}
	}
	out, _, code := n.tryCLI(`{"sns_topics":[{"name":"t"}],"sqs_queues":[{"name":"q"}],
		"sns_subscriptions":[{"topic":"t","queue":"q","attributes":{"FilterPolicy":{"a":1}}}]}`, "definitions", "import", "-", "--dry-run")
	n.contains(out, "must be an object or an array")
	if code == 0 {
		n.t.Error("the dry run accepts an invalid filter")
	}
}

// compareSNSBindings compares an export with subscriptions that AMQP's bindings have created.
func compareSNSBindings(n *node) {
	run := func(file string, flags ...string) string {
		out, errs, code := n.tryCLI(file, append(texts("definitions", "import", "-", "--vhost", "bound"), flags...)...)
		if code != 0 {
			n.t.Fatalf("%s%s", out, errs)
		}
		return out
	}
	n.cli("vhost", "create", "bound")
	run(`{"sqs_queues": [{"name": "twice"}, {"name": "plain"}], "sns_topics": [{"name": "t"}], "bindings": [
		{"source": "t", "destination": "twice", "destination_type": "queue", "routing_key": "a", "arguments": {"x-sns-FilterPolicy": "{\"k\":[\"a\"]}"}},
		{"source": "t", "destination": "twice", "destination_type": "queue", "routing_key": "b", "arguments": {"x-sns-FilterPolicy": "{\"k\":[\"b\"]}"}},
		{"source": "t", "destination": "plain", "destination_type": "queue", "routing_key": ""}]}`)
	exported := n.cli("definitions", "export", "--vhost", "bound")
	n.contains(run(exported, "--dry-run"), "6 definitions as on the server")

	n.cli("sns", "alter-subscription", "t", "plain", "--vhost", "bound", "--filter", `{"k":["c"]}`)
	for _, out := range texts(run(exported, "--dry-run"), run(exported)) {
		n.contains(out, "queue 'plain'", "different attributes: FilterPolicy")
	}
	if all := n.snsTopic("t?tenant=bound").Subscriptions; len(all) != 3 {
		n.t.Errorf("the import has added a subscription: %+v", all)
	}
}

// refuseInDryRun checks that a dry run fails for the files that an import fails for.
func refuseInDryRun(n *node) {
	n.cli("sns", "create", "checked")
	n.api("PUT", "/v1/topics/spread", `{"partitions":3}`)
	for reason, file := range map[string]string{
		"tenant: 'nope'":      `"sns_topics": [{"name": "t", "vhost": "nope"}]`,
		"no queue 'typo'":     `"sns_subscriptions": [{"topic": "checked", "queue": "typo"}]`,
		"no SNS topic 'typo'": `"sqs_queues": [{"name": "new"}], "sns_subscriptions": [{"topic": "typo", "queue": "new"}]`,
		"FIFO SQS Queues":     `"sqs_queues": [{"name": "new.fifo"}], "sns_subscriptions": [{"topic": "checked", "queue": "new.fifo"}]`,
		"are reserved":        `"sns_topics": [{"name": "amq.fifo"}]`,
		`"wide" has several`:  `"topics": [{"name": "wide", "partitions": 2}], "sns_subscriptions": [{"topic": "checked", "queue": "wide"}]`,
		"several partitions":  `"sns_subscriptions": [{"topic": "checked", "queue": "spread"}]`,
	} {
		out, _, dry := n.tryCLI("{"+file+"}", "definitions", "import", "-", "--dry-run")
		_, _, imported := n.tryCLI("{"+file+"}", "definitions", "import", "-")
		n.contains(out, reason)
		if dry == 0 || imported == 0 {
			n.t.Errorf("%s: the dry run exits with %d, and the import with %d", file, dry, imported)
		}
	}
	out, _, code := n.tryCLI(`{"vhosts": [{"name": "next"}], "sns_topics": [{"name": "t", "vhost": "next"}]}`,
		"definitions", "import", "-", "--dry-run")
	if code != 0 {
		n.t.Errorf("a vhost of the file counts as unknown: %s", out)
	}
}
