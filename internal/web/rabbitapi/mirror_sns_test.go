package rabbitapi_test

import (
	"bytes"
	"testing"

	"github.com/polylog-mq/polylog/internal/web/rabbitapi"
)

func TestMirrorAltersSNSTopicsInPlace(t *testing.T) {
	m := start(t)
	m.ok(201, "PUT", "/api/exchanges/%2F/t", `{"type":"fanout","durable":true,"arguments":{"x-sns-DisplayName":"before"}}`)
	m.ok(201, "PUT", "/api/queues/%2F/copied", `{"durable":true}`)
	m.ok(201, "POST", "/api/bindings/%2F/e/t/q/copied", `{"arguments":{"own":1,"x-sns-FilterPolicy":"{\"k\":[\"before\"]}"}}`)
	earlier := rabbitapi.SharedDefinitions(m.node, "")

	m.ok(201, "PUT", "/api/queues/%2F/own", `{"durable":true}`)
	m.ok(201, "POST", "/api/bindings/%2F/e/t/q/own", `{}`)
	m.ok(201, "POST", "/api/bindings/%2F/e/amq.direct/e/t", `{}`)
	changed := func(document []byte) []byte { return bytes.ReplaceAll(document, []byte("before"), []byte("after")) }
	want := changed(rabbitapi.SharedDefinitions(m.node, ""))
	if err := rabbitapi.FollowCopied(m.node, earlier, changed(earlier)); err != nil {
		t.Fatal(err)
	}
	if got := rabbitapi.SharedDefinitions(m.node, "other"); !bytes.Equal(got, want) {
		t.Errorf("the standby has\n%s\nwant\n%s", got, want)
	}
}
