package console_test

import (
	"errors"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
)

func TestRegisteringNeedsWrite(t *testing.T) {
	w := start(t)
	form := url.Values{"name": {"orders-value"}, "schema": {`"long"`}}
	w.logIn("ann", "/", ".*")
	w.refused(http.MethodPost, "register-schema", form, http.StatusForbidden, "ann")
}

// A tombstone removes a record only if its key has the same encoding.
func TestWriteEncodesKeysAndAttachedSchemas(t *testing.T) {
	w := start(t)
	w.topic("orders", 1)
	w.do("register-schema", url.Values{"name": {"orders-key"}, "schema": {`"long"`}})
	w.do("schema", url.Values{
		"name":    {"orders"},
		"type":    {"protobuf"},
		"message": {"B"},
		"schema":  {`syntax = "proto3"; message A {} message B { string s = 1; }`},
	})
	w.do("produce", url.Values{"name": {"orders"}, "key": {"1"}, "value": {`{"s":"x"}`}})
	w.do("produce", url.Values{"name": {"orders"}, "key": {"2"}, "as": {"null"}})
	w.do("produce", url.Values{"name": {"orders"}, "key": {"3"}, "value": {"{}"}})
	w.do("produce", url.Values{"name": {"orders"}, "key": {"raw"}, "value": {"raw"}, "as": {"text"}})
	w.refused(http.MethodPost, "produce", url.Values{"name": {"orders"}, "value": {"raw"}},
		http.StatusBadRequest, "does not match the Protobuf schema")
	lines := w.text("download?name=orders")
	for _, want := range []string{
		`\u0001\u0002","value":"\n\u0001x"`, `\u0001\u0004","value":null`, `\u0001\u0006","value":""`, `"key":"raw","value":"raw"`,
	} {
		if !strings.Contains(lines, want) {
			t.Errorf("no %s in\n%s", want, lines)
		}
	}
}

// The message passes through AMQP as the user, whose limits on routing keys therefore apply.
func TestPublishingHasTheUsersRights(t *testing.T) {
	w := start(t)
	w.queue("jobs", "")
	w.do("bind", url.Values{"name": {"amq.topic"}, "queue": {"jobs"}, "key": {"#"}})
	w.logIn("ann", "/", "^$")
	meta := w.s.Broker().Metadata
	if err := errors.Join(
		broker.AwaitContext(t.Context(), func(done func(error)) { meta.SetPermission(nil, "ann", "/", "^$", ".*", ".*", done) }),
		broker.AwaitContext(t.Context(), func(done func(error)) { meta.SetTopicPermission(nil, "ann", "/", "amq.topic", "^own$", ".*", done) }),
	); err != nil {
		t.Fatal(err)
	}
	w.refused(http.MethodPost, "publish", url.Values{"name": {"amq.topic"}, "key": {"other"}}, http.StatusForbidden, "ann")
	w.do("publish", url.Values{"name": {"amq.topic"}, "key": {"own"}, "value": {"by ann"}})
	w.see("messages?name=jobs", "by ann", "1 message.")
}
