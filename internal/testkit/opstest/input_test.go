package opstest

import (
	"net/http"
	"strings"
	"testing"
)

func TestInputAsPeopleWriteIt(t *testing.T) {
	t.Parallel()
	n := single(t)
	for _, test := range []func(*node){toleratedSchemas, encodedLines, durationsInDays} {
		test(n)
	}
}

func toleratedSchemas(n *node) {
	const note = `{"type":"record","name":"R","fields":[{"name":"note","type":"string","default":null}]}`
	n.exits(0, note, "schema register notes-value - --type avro",
		"version 1", `warning: line 1, column 80: the default of field "note" is invalid`)
	n.exits(0, strings.Replace(note, "]", `,{"name":"n","type":"int","default":0}]`, 1),
		"schema register notes-value - --type avro", "version 2")
	n.exits(1, `{}`, "produce notes --value-schema latest", "its default in the schema is invalid")
	n.exits(5, strings.Replace(note, "note", "other", 1), "schema check notes-value - --type avro", `field "other", whose default is invalid`)

	const trip = "// a trip\rsyntax = \"proto3\";\rmessage Trip { string to = 1 [(validate.rules).string.min_len = 1]; }\r"
	n.exits(0, trip, "schema register trips-value - --type protobuf",
		"version 1", "warning: the option (validate.rules).string.min_len is not declared")
	n.exits(0, "", "schema get trips-value", "string to = 1 [(validate.rules).string.min_len = 1];")
	n.cli("topic", "create", "trips", "-c", "confluent.value.schema.validation=true", "-c", "polylog.schema.validation=payload")
	n.exits(0, `{"to":"Oslo"}`, "produce trips --value-schema latest")
	n.exits(0, "", "consume trips -e --decode", `{"to":"Oslo"}`)

	other := single(n.t)
	other.exits(0, n.cli("schema", "export"), "schema import -")
	other.exits(0, trip, "schema register trips-value - --type protobuf", "version 1")
	other.exits(0, strings.Replace(trip, "}", "int32 km = 2; }", 1), "schema register trips-value - --type protobuf", "version 2")
}

func encodedLines(n *node) {
	const first, second = `{"id":1,"total":10}`, `{"id":2,"total":20}`
	n.exits(0, orderV1, "schema register sales-value - --type avro")
	want := ""
	for _, end := range []string{"\n", "\r\n", "\r"} {
		n.exits(0, "\uFEFF"+first+end+end+second+end+" "+end, "produce sales -p 0 --value-schema latest")
		n.exits(1, first+end+end+`{"id":"x"}`+end, "produce sales -p 0 --value-schema latest", "line 3: ", "1 record acknowledged")
		n.exits(1, end+`{"id":}`+end, "produce sales --value-schema latest", "line 2: ", ": column 7: invalid JSON")
		n.exits(1, end+`{"value":"1"}`+end, "produce sales --value-schema latest --format json", "line 2: ")
		n.exits(0, "\uFEFF"+strings.Replace(second, ",", ","+end, 1)+end, "produce sales -p 0 --value-schema latest --whole")
		want += first + "\n" + second + "\n" + first + "\n" + second + "\n"
	}
	if got := n.cli("consume", "sales", "-e", "--decode"); got != want {
		n.t.Errorf("consumed %q, want %q", got, want)
	}
}

func durationsInDays(n *node) {
	n.cli("queue", "create", "week", "--ttl", "7d", "--timeout", "1d")
	n.contains(n.cli("queue", "describe", "week", "--format", "json"), "604800000")
	n.exits(2, "", "queue create month --ttl 1month", "write it like")
	n.exits(0, "a", "produce recent")
	n.exits(0, "", "consume recent -e -o @-7d", "a\n")
	n.api(http.MethodGet, "/v1/messages?text=a&since=7d", "")
	n.page("/search", "find", "a", "since", "7d")
}
