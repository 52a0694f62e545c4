package opstest

import (
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// TestSafeguards covers requests that must not do more, or less, than their sender expects.
func TestSafeguards(t *testing.T) {
	t.Parallel()
	everywhere(t, map[string]func(*node){
		"unknown parameters":                  unknownParameters,
		"trim needs keep":                     trimNeedsKeep,
		"a topic is not a stream":             topicIsNotStream,
		"dead-letter permissions":             deadLetterPermissions,
		"purge all":                           purgeAll,
		"missing binding":                     missingBinding,
		"transient default":                   transientDefault,
		"topic commands take a stream's name": topicCommandsOnStream,
		"empty selectors":                     emptySelectors,
		"group denials":                       groupDenials,
		"settings denial":                     settingsDenial,
		"redrive to a full queue":             redriveToFullQueue,
		"retry after repartitioning":          retryAfterRepartitioning,
		"console outcomes":                    consoleOutcomes,
		"emptied context":                     emptiedContext,
		"write-only user":                     writeOnlyUser,
	})
}

// answers sends an API request, and checks the status and a part of the response.
func (n *node) answers(method, path, body string, want int, text string) {
	n.t.Helper()
	if status, response := n.tryAPI(method, path, body); status != want || !strings.Contains(response, text) {
		n.t.Errorf("%s %s %s: %d %s, want %d with %q", method, path, body, status, response, want, text)
	}
}

func unknownParameters(n *node) {
	n.cli("queue", "create", "kept")
	n.cli("topic", "create", "kept-topic")
	for _, query := range []string{"vhost=staging", "dry_run=true", "dryRun", "if_empty=true"} {
		n.answers("DELETE", "/v1/queues/kept?"+query, "", 400, "no query parameter")
	}
	n.answers("POST", "/v1/topics/kept-topic/purge?before=2", "", 400, "'before'")
	n.answers("POST", "/v1/topics/kept-topic/purge?tenant=a;b", "", 400, "the query")
	n.answers("POST", "/v1/topics/kept-topic/records?vhost=staging", "x", 400, "'vhost'")
	n.answers("DELETE", "/v1/topics/kept-topic?name=other", "", 400, "'name'")
	n.api("GET", "/v1/topics/_?name=kept-topic", "")
	// Released routes still ignore harmless parameters.
	n.api("GET", "/v1/queues/kept?cache=1", "")
	n.api("DELETE", "/v1/queues/kept?request-id=1&vhost=%2F", "")
}

func trimNeedsKeep(n *node) {
	n.cli("stream", "create", "trimmed")
	n.ingest("/v1/topics/trimmed/records", "text/plain", "x")
	for _, body := range []string{"", "{}", `{"keep":null}`} {
		n.answers("POST", "/v1/streams/trimmed/trim", body, 400, "needs the field")
	}
	n.answers("POST", "/v1/streams/trimmed/trim", `{"keep":0}`, 200, `"messages": 1`)
	n.contains(strings.Join(strings.Fields(n.api("GET", "/v1/openapi.yaml", "")), " "), "required: - keep")
}

func topicIsNotStream(n *node) {
	n.cli("topic", "create", "plain", "-p", "3")
	n.answers("POST", "/v1/streams/plain/trim", `{"keep":0}`, 409, "but a topic")
	n.answers("DELETE", "/v1/streams/plain", "", 409, "but a topic")
	n.answers("GET", "/v1/streams/plain", "", 200, `"type": "topic"`)
}

func deadLetterPermissions(n *node) {
	n.api("PUT", "/v1/users/tuner", `{"password":"secret","tags":["management"]}`)
	n.api("PUT", "/v1/queues/source-amqp", `{"durable":true}`)
	n.api("PUT", "/v1/queues/source-sqs", `{"type":"sqs"}`)
	n.api("PUT", "/v1/queues/private", `{"type":"sqs"}`)
	const policy = `{"deadLetterTargetArn":"arn:aws:sqs:us-east-1:000000000000:private","maxReceiveCount":1}`
	for _, c := range []struct {
		permission string
		want       int
	}{
		{`{"configure":"^source","read":"^source"}`, 403},
		{`{"configure":"^source","write":".*"}`, 403},
		{`{"configure":"^source","read":"^source","write":".*"}`, 200},
	} {
		n.api("PUT", "/v1/users/tuner/permission", c.permission)
		n.as("tuner:secret").submit("/alter-queue", "name", "source-amqp", "setting", "max-length", "value", "5")
		for _, f := range [][3]string{
			{"source-amqp", "dead-letter-target", "private"},
			{"source-sqs", "dead-letter-target", "private"},
			{"source-sqs", "RedrivePolicy", policy},
		} {
			if status, _ := n.as("tuner:secret").trySubmit("/alter-queue", "name", f[0], "setting", f[1], "value", f[2]); status != c.want {
				n.t.Errorf("%v with %s: status %d, want %d", f, c.permission, status, c.want)
			}
		}
	}
	n.answers("PATCH", "/v1/queues/source-amqp", `{"settings":{"dead-letter-target":"source-amqp"}}`, 400, "its own")
	n.as("tuner:secret").answers("GET", "/v1/users", "", 403, "needs the tag administrator")
}

func purgeAll(n *node) {
	const queue = `{"QueueUrl":"http://localhost/000000000000/emptied",`
	n.cli("queue", "create", "emptied", "--type", "sqs")
	n.aws("AmazonSQS.SendMessage", queue+`"MessageBody":"held"}`)
	n.contains(n.aws("AmazonSQS.ReceiveMessage", queue+`"VisibilityTimeout":900,"WaitTimeSeconds":20}`), "held")
	n.aws("AmazonSQS.SendMessage", queue+`"MessageBody":"delayed","DelaySeconds":900}`)
	n.contains(n.cli("queue", "peek", "emptied"), "in flight", "held")
	_, note, _ := n.tryCLI("", "queue", "purge", "emptied")
	n.contains(note, "not purged: 2 messages")
	n.contains(n.cli("queue", "purge", "emptied", "--all"), "purged of 2 messages")
	n.aws("AmazonSQS.SendMessage", queue+`"MessageBody":"delayed again","DelaySeconds":900}`)
	n.eventually("the console offers to delete all", func() bool {
		return strings.Contains(n.page("/queue", "name", "emptied"), `name="all"`)
	})
	n.contains(n.submit("/purge", "name", "emptied", "all", "yes"), "1 message deleted")
	n.eventually("the queue is empty", func() bool {
		q := decoded[apitypes.Queue](n, n.api("GET", "/v1/queues/emptied", ""))
		return q.Ready+q.Unacked+q.Scheduled == 0
	})
}

func missingBinding(n *node) {
	n.cli("queue", "create", "bound")
	n.cli("binding", "create", "amq.direct", "bound", "--key", "k")
	n.contains(n.cli("binding", "delete", "amq.direct", "bound", "--key", "other"), "was not bound")
	n.contains(n.cli("binding", "delete", "amq.direct", "bound", "--key", "k"), "queue bound unbound")
}

func transientDefault(n *node) {
	n.answers("PUT", "/v1/queues/transient", "", 200, `"durable": false`)
	n.contains(n.api("GET", "/v1/openapi.yaml", ""), "a restart deletes the queue")
}

func topicCommandsOnStream(n *node) {
	n.cli("stream", "create", "events:eu")
	n.ingest("/v1/topics/events:eu/records", "text/plain", "x")
	n.cli("topic", "trim", "events:eu", "--before", "end")
	n.cli("topic", "delete", "events:eu")
	n.answers("GET", "/v1/streams/events:eu", "", 404, "no stream")
}

func emptySelectors(n *node) {
	n.produceLines("1\n", "selected")
	n.api("PUT", "/v1/groups/selector", `{"topic":"selected"}`)
	n.exits(2, "", "group delete selector --topic=", "--topic is empty")
	n.exits(2, "", "group delete selector --stream=", "--stream is empty")
	n.exits(2, "", "group seek selector --to end --topic=", "--topic is empty")
	n.exits(2, "", "queue redrive a --to b --filter=", "--filter is empty")
	n.exits(2, "", "queue delete a --vhost=", "--vhost is empty")
	n.answers("DELETE", "/v1/groups/selector?stream=", "", 400, "'stream' is empty")
	n.answers("DELETE", "/v1/queues/a?if-empty=", "", 400, "'if-empty' is empty")
	n.answers("DELETE", "/v1/topics/selected?tenant=", "", 400, "'tenant' is empty")
	n.api("PUT", "/v1/queues/unselected?tenant=", "{}") // as in commit 2fcfbc7, which had this route
	n.cli("queue", "delete", "unselected")
	n.cli("topic", "create", "unread")
	n.exits(4, "", "group delete selector --topic unread", "no offsets")
	n.wantLag("selector", "", 1)
}

// permitted creates a user with all permissions in the default vhost, and returns the user's view.
func (n *node) permitted(name string) *node {
	n.addUser(name, "management")
	n.cli("permission", "set", name)
	return n.as(name + ":secret")
}

func groupDenials(n *node) {
	user := n.permitted("keeper")
	n.produceLines("1\n", "guarded")
	n.cli("stream", "create", "guarded-stream")
	user.submit("/new-group", "name", "guarded", "topic", "guarded")
	user.submit("/new-group", "name", "guarded", "stream", "guarded-stream")
	n.cli("permission", "deny", "keeper", "delete", "--group", "guarded")
	user.isDenied("/delete-offsets", "name", "guarded", "topic", "guarded")
	user.isDenied("/delete-group", "name", "guarded")
	user.isDenied("/delete-group", "name", "guarded", "stream", "guarded-stream")
	user.page("/group", "name", "guarded", "stream", "guarded-stream")
	n.cli("permission", "deny", "keeper", "read", "--group", "guarded")
	user.isDenied("/ack-entries", "name", "guarded", "stream", "guarded-stream", "id", "1-1")
}

// isDenied submits a form of the console that must be refused for lack of permission.
func (n *node) isDenied(path string, pairs ...string) {
	n.t.Helper()
	if status, _ := n.trySubmit(path, pairs...); status != 403 {
		n.t.Errorf("%s %q: status %d, want 403", path, pairs, status)
	}
}

func settingsDenial(n *node) {
	user := n.permitted("grower")
	n.cli("topic", "create", "configured")
	n.cli("permission", "deny", "grower", "alter-configs", "--topic", "configured")
	user.isDenied("/alter-topic", "name", "configured", "setting", "retention.ms", "value", "3600000")
	user.submit("/grow-topic", "name", "configured", "partitions", "2")
}

func redriveToFullQueue(n *node) {
	n.cli("queue", "create", "plenty")
	n.cli("queue", "create", "narrow", "-a", "x-max-length=2", "-a", "x-overflow=reject-publish")
	n.enqueue("plenty", "a", "b", "c", "d")
	if _, _, code := n.tryCLI("", "queue", "redrive", "plenty", "--to", "narrow"); code == 0 {
		n.t.Error("the redrive reports success")
	}
	n.queueHolds("narrow", "a", "b")
	n.queueHolds("plenty", "c", "d")
}

func retryAfterRepartitioning(n *node) {
	const body = `[{"key":"a"},{"key":"b"},{"key":"c"},{"key":"d"},{"key":"e"},{"key":"f"}]`
	n.cli("stream", "create", "halved", "--type", "kinesis", "--shards", "1")
	n.cli("topic", "create", "grown", "-p", "2")
	for name, change := range map[string]string{
		"halved": "stream split halved shardId-000000000000",
		"grown":  "topic alter grown --partitions 5",
	} {
		send := func(key string) []apitypes.ProducedRecord {
			return n.ingest("/v1/topics/"+name+"/records", "application/json", body, "Idempotency-Key", key)
		}
		before := send("before")
		n.exits(0, "", change)
		after := send("after")
		for key, first := range map[string][]apitypes.ProducedRecord{"before": before, "after": after} {
			for i, r := range send(key) {
				if first[i].Duplicate || !r.Duplicate || r.Partition != first[i].Partition || r.Offset != first[i].Offset {
					n.t.Errorf("%s, request %q: record %d was at %v, and the retry reports %v", name, key, i, first[i], r)
				}
			}
		}
		if keys := n.cli("consume", name, "-e", "-f", "%k"); len(keys) != 12 {
			n.t.Errorf("%s has the keys %s, want each twice", name, keys)
		}
	}
}

func consoleOutcomes(n *node) {
	n.cli("topic", "create", "untrimmed")
	_, page := n.trySubmit("/trim-topic", "name", "untrimmed", "before", "")
	n.contains(page, "the first offset to keep")
	n.cli("queue", "create", "unbound")
	n.contains(n.submit("/bind", "name", "amq.direct", "queue", "unbound", "kind", "queue", "key", "k", "do", "unbind"), "was not bound")
}

func emptiedContext(n *node) {
	n.cli("schema", "register", ":.emptied:s", n.file("s.avsc", orderV1))
	n.api("DELETE", "/v1/registry/subjects/:.emptied:s", "")
	n.api("DELETE", "/v1/registry/subjects/:.emptied:s?permanent=true", "")
	if export := n.cli("schema", "export"); strings.Contains(export, "emptied") {
		n.t.Errorf("the export lists an empty context: %s", export)
	}
}

func writeOnlyUser(n *node) {
	n.addUser("writer", "management")
	n.cli("permission", "set", "writer", "--only", "--write", ".*")
	n.cli("topic", "create", "written")
	n.contains(n.as("writer:secret").submit("/produce", "name", "written", "value", "x"), "1 message was written")
}
