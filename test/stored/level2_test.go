package stored

import (
	"crypto/hmac"
	"crypto/sha256"
	_ "embed"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
)

// This file stores the objects that need feature level 2.

//go:embed queries.sql
var queries string

// call sends a request that must succeed to the HTTP port, and returns the answer. headers has
// names and values in turn.
func (w *world) call(user, route, body string, headers ...string) string {
	w.t.Helper()
	method, path, _ := strings.Cut(route, " ")
	req, err := http.NewRequestWithContext(w.ctx, method, w.server.HTTP()+path, strings.NewReader(body))
	w.must(err)
	name, password, _ := strings.Cut(user, ":")
	req.SetBasicAuth(name, password)
	req.Header.Set("Content-Type", "application/json")
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	resp, err := http.DefaultClient.Do(req)
	w.must(err)
	answer, err := io.ReadAll(resp.Body)
	w.must(err, resp.Body.Close())
	if resp.StatusCode >= http.StatusMultipleChoices {
		w.t.Fatalf("%s: %s %s", route, resp.Status, answer)
	}
	return string(answer)
}

const guest = "guest:guest"

// sql leaves queries with each kind of state, and a paused one with a backlog.
func (w *world) sql(era string) {
	w.t.Helper()
	_, err := w.server.SQL().Execute(strings.ReplaceAll(queries, "ERA", era))
	w.must(err)
}

// schemas registers each format, with a reference, a deleted version, settings, and a topic that validates.
func (w *world) schemas(era string) {
	w.t.Helper()
	register := func(subject, format, schema, references string) {
		w.call(guest, "POST /v1/registry/subjects/"+subject+"/versions",
			fmt.Sprintf(`{"schemaType":%q,"schema":%q,"references":[%s]}`, format, schema, references))
	}
	checked := era + ".checked-value"
	for _, field := range []string{"a", "b", "c"} {
		register(checked, "AVRO", `{"type":"record","name":"`+era+`","fields":[{"name":"`+field+`","type":"int","default":0}]}`, "")
	}
	w.call(guest, "DELETE /v1/registry/subjects/"+checked+"/versions/2", "")
	w.call(guest, "PUT /v1/registry/config/"+checked, `{"compatibility":"FULL"}`)
	register(era+".part", "PROTOBUF", `syntax = "proto3"; message Part { string `+era+` = 1; }`, "")
	register(era+".whole", "PROTOBUF", `syntax = "proto3"; import "part.proto"; message Whole { Part part = 1; }`,
		`{"name":"part.proto","subject":"`+era+`.part","version":1}`)
	register(era+".json", "JSON", `{"type":"object","title":"`+era+`"}`, "")
	w.call(guest, "PUT /v1/registry/mode/"+era+".json", `{"mode":"READONLY"}`)
	w.createTopic(era+".checked", 1, "confluent.value.schema.validation=true")
}

// connectors leaves a webhook that has received three requests, and a sink that has sent two of them.
// The sink is paused, since its endpoint is gone when the folder is opened.
func (w *world) connectors(era string) {
	w.t.Helper()
	endpoint := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer endpoint.Close()
	hook, sink := era+"-hook", era+"-sink"
	w.createTopic(hook, 1)
	w.cli("connector", "create", hook, "connector.class=polylog.HttpSource", "topic="+hook,
		"signature.scheme=github", "signing.secret=the secret of the webhook")
	w.cli("connector", "create", sink, "connector.class=polylog.HttpSink", "topics="+hook, "url="+endpoint.URL)
	receive := func(body string) {
		mac := hmac.New(sha256.New, []byte("the secret of the webhook"))
		mac.Write([]byte(body))
		w.call(guest, "POST /v1/webhooks/"+hook, body, "X-Hub-Signature-256", fmt.Sprintf("sha256=%x", mac.Sum(nil)), "X-GitHub-Delivery", body)
	}
	receive("1")
	receive("2")
	w.until("the sink's offset", func() bool {
		return strings.Contains(w.call(guest, "GET /v1/connect/connectors/"+sink+"/offsets", ""), `"kafka_offset":2`)
	})
	w.cli("connector", "pause", sink)
	endpoint.Close()
	receive("3")
}

// snsTopics subscribes queues to a standard topic, with a filter, and to a FIFO topic.
func (w *world) snsTopics(era string) {
	w.t.Helper()
	w.call(guest, "POST /api/definitions", strings.ReplaceAll(`{
		"sqs_queues": [{"name": "ERA-sqs-red"}, {"name": "ERA-sqs-ledger.fifo"}],
		"sns_topics": [{"name": "ERA-sns", "tags": {"team": "a"}}, {"name": "ERA-sns.fifo", "attributes": {"ContentBasedDeduplication": true}}],
		"sns_subscriptions": [
			{"topic": "ERA-sns", "queue": "ERA-sqs-red",
			 "attributes": {"RawMessageDelivery": true, "FilterPolicyScope": "MessageBody", "FilterPolicy": {"is": ["red"]}}},
			{"topic": "ERA-sns.fifo", "queue": "ERA-sqs-ledger.fifo", "attributes": {"RawMessageDelivery": true}}]}`, "ERA", era))
	for _, rest := range []string{`&Message={"is":"red"}`, `&Message={"is":"blue"}`, ".fifo&Message=first&MessageGroupId=g"} {
		w.signed("sns", http.Header{"Content-Type": {"application/x-www-form-urlencoded"}},
			[]byte("Action=Publish&Version=2010-03-31&TopicArn=arn:aws:sns:us-east-1:000000000000:"+era+"-sns"+rest))
	}
}

// authored lets a user with a denial set a policy and a parameter. Both keep their author, and the
// policy is logged as a guarded command.
func (w *world) authored(era string) {
	w.t.Helper()
	user := era + "-author"
	w.call(guest, "PUT /api/users/"+user, `{"password":"secret","tags":"policymaker"}`)
	w.cli("permission", "set", user)
	w.cli("permission", "deny", user, "all", "--topic", era+"-sns")
	w.call(user+":secret", "PUT /api/parameters/federation-upstream/%2F/"+user, `{"value":{"uri":"amqp://`+user+`:secret@127.0.0.1:1"}}`)
	w.call(user+":secret", "PUT /api/policies/%2F/"+user,
		`{"pattern":"^nothing$","apply-to":"queues","definition":{"federation-upstream":"`+user+`"}}`)
}
