package opstest

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"html"
	"regexp"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

func TestFindInEncodedValues(t *testing.T) {
	t.Parallel()
	everywhere(t, map[string]func(*node){"compressed": findCompressed, "several parts": countOpaqueValuesOnce})
}

func gzipped(text string) []byte {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	w.Write([]byte(text))
	w.Close()
	return b.Bytes()
}

func findCompressed(n *node) {
	const order = `{"customer":"Andersen","note":"a note, a note, a note, a note, a note, a note, a note, a note"}`
	n.cli("queue", "create", "packed")
	c := n.amqp()
	for _, m := range []struct {
		encoding string
		body     []byte
	}{
		{"gzip", gzipped(order)},
		{"gzip", gzipped(`{"customer":"Berg"}`)},
		{"gzip", []byte("Andersen, not compressed after all")},
		{"gzip", gzipped("Dahl" + strings.Repeat(" ", 5<<20) + "Andersen")},
		{"utf-8", gzipped(strings.Repeat("undeclared ", 20))},
		{"utf-8", base64.StdEncoding.AppendEncode(nil, []byte(order))},
	} {
		p := &field.Properties{Flags: field.HasContentEncoding, ContentEncoding: []byte(m.encoding)}
		_, err := c.Publish(&wire.BasicPublish{RoutingKey: []byte("packed")}, p, m.body)
		n.must(err)
	}
	n.eventually("the messages have arrived", func() bool { return len(n.find("--key", "packed").Matches) == 6 })
	found := n.finds("andersen --in packed", "packed 0/0", "packed 0/2")
	if want := (apitypes.Opaque{Binary: 1, Base64: 1, TooLarge: 1}); found.Opaque != want {
		n.t.Errorf("the search counts %+v, want %+v", found.Opaque, want)
	}
	m := n.finds("$.customer=Andersen --in packed", "packed 0/0").Matches[0]
	if m.Decompressed.Text != order || !bytes.Equal(m.Value.Base64, gzipped(order)) {
		n.t.Errorf("the match has %+v and %+v", m.Decompressed, m.Value)
	}
	n.finds("Berg --key packed", "packed 0/1")
	n.finds("Dahl --in packed", "packed 0/3")
	if found := n.finds("key:absent --in packed"); found.Opaque != (apitypes.Opaque{}) {
		n.t.Errorf("a search for a key counts %+v", found.Opaque)
	}
	const counts = "could not be searched as text: 1 binary, 1 like base64, 1 too large to decompress in full"
	n.exits(0, "", "message find Berg --in packed", `{"customer":"Berg"}`, counts)
	n.contains(n.page("/search", "find", "Berg", "in", "packed"), "customer", counts)
	n.contains(n.api("GET", "/v1/messages?text=absent&in=packed", ""), `"binary": 1`, `"base64": 1`, `"tooLarge": 1`)
	n.contains(n.page("/messages", "name", "packed", "find", "Berg", "from", "start"), "1 message.")
}

// The first part of the search ends inside a batch.
func countOpaqueValuesOnce(n *node) {
	n.cli("topic", "create", "mixed", "-p", "1")
	n.produceLines(strings.Repeat("wanted\n\x00\x01\n", 120), "mixed")
	if found := n.find("wanted", "--in", "mixed", "--num", "0"); len(found.Matches) != 120 || found.Binary != 120 {
		n.t.Errorf("%d matches and %d binary values, want 120 of each", len(found.Matches), found.Binary)
	}
	page, link := n.page("/search", "find", "wanted", "in", "mixed"), regexp.MustCompile(`data-continue href="([^"]+)"`)
	for next := link.FindStringSubmatch(page); next != nil; next = link.FindStringSubmatch(page) {
		page = html.UnescapeString(n.api("GET", "/"+next[1], ""))
	}
	n.contains(page, "as text: 120 binary.")
}
