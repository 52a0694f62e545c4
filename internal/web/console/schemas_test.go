package console_test

import (
	"net/http"
	"net/url"
	"testing"
)

// TestSchema sets a queue's schema, and checks that its messages and dead letters are decoded
// for display and search.
func TestSchema(t *testing.T) {
	w := start(t)
	w.queue("failed", "")
	q := w.queue("orders", "failed")
	for _, value := range []string{"\x08\x07", "{oops", "\x08\x2a"} {
		w.send(q, value)
	}
	w.kill(q, 1)
	w.c.Sample()
	w.see("dead-letters", "1 dead letter")
	form := func(text string) url.Values {
		return url.Values{"name": {"orders"}, "type": {"protobuf"}, "schema": {text}}
	}
	w.refused(http.MethodPost, "schema", form("message {"), 400, "line 1, column 9")
	w.do("schema", form("message Order { optional int32 total = 1; }"), "read as Protobuf", "{&#34;total&#34;:42}", "082a")
	w.see("messages?name=orders&find=$.total>40", `"matches">1 message.`)
	w.see("messages?name=orders&one=0/1", "does not match the Protobuf schema")
	w.see("dead-letters", "<code>{&#34;total&#34;:7}", ", Protobuf", " disabled>Edit")
	w.see("dead-letters?find=$.total=7", "<code>{&#34;total&#34;:7}")
	w.do("schema", form(""), "orders has no schema now")
	w.see("messages?name=orders&find=$.total>40", "No match")
}
