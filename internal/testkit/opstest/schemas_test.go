package opstest

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"
)

const (
	orderV1 = `{"type":"record","name":"Order","fields":[{"name":"id","type":"int"},{"name":"total","type":"int"}]}`
	// orderV2 has the fields in another order, so only the right schema decodes a value correctly.
	orderV2 = `{"type":"record","name":"Order","fields":[{"name":"total","type":"int"},{"name":"id","type":"int"},{"name":"note","type":"string","default":""}]}`
)

// file writes a temporary file and returns its path.
func (n *node) file(name, content string) string {
	path := filepath.Join(n.t.TempDir(), name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		n.t.Fatal(err)
	}
	return path
}

// exits runs a command, and checks its exit code and parts of its output.
func (n *node) exits(want int, stdin, commandLine string, parts ...string) {
	n.t.Helper()
	out, errs, code := n.tryCLI(stdin, strings.Fields(commandLine)...)
	if code != want {
		n.t.Errorf("polylog %s: exit %d, want %d: %s", commandLine, code, want, errs)
	}
	n.contains(out+errs, parts...)
}

func TestSchemaCommands(t *testing.T) {
	t.Parallel()
	everywhere(t, map[string]func(*node){
		"versions": schemaVersions, "records": recordsByID, "files": schemaFilesAsSaved, "references": protobufWithReference,
	})
}

func schemaVersions(n *node) {
	const name = "orders:eu/<b>заказ"
	n.contains(n.cli("schema", "register", name, n.file("1.avsc", orderV1)), "version 1 of "+name)
	n.exits(5, strings.Replace(orderV2, `,"default":""`, "", 1), "schema check "+name+" - --type avro", "note", "not compatible")
	n.exits(0, orderV2, "schema check "+name+" - --type avro", "is compatible")
	n.exits(5, `{"type":`, "schema register "+name+" - --type avro", "invalid schema")
	n.exits(0, orderV2, "schema register "+name+" - --type avro", "version 2 of")
	n.contains(n.cli("schema", "config", name, "--compatibility", "FULL", "--mode", "READONLY"), "FULL", "READONLY")
	n.exits(5, "", "schema delete "+name, "READONLY")
	n.contains(n.page("/schemas"), name, "FULL")
	n.contains(n.cli("schema", "config", name, "--reset"), "BACKWARD", "READWRITE")
	n.contains(n.cli("schema", "diff", name), "--- "+name+" version 1", `+      "name": "note"`)
	n.contains(n.page("/subject", "name", name), "Version 2, compared with version 1", `<ins>+       "name": "note"`)
	n.contains(n.page("/subject", "name", name, "version", "1", "base", "2"), `<del>-       "name": "note"`)
	n.cli("schema", "delete", name, "2")
	if got := n.cli("schema", "get", name); strings.Contains(got, "note") {
		n.t.Errorf("the deleted version is still the latest: %s", got)
	}
	n.contains(n.cli("schema", "list", name, "--deleted"), "deleted")
	n.contains(n.cli("schema", "list"), name, "AVRO")
	n.cli("schema", "delete", name, "2", "--permanent")
	n.exits(4, "", "schema get "+name+" 2")
	n.exits(4, "", "schema get nothing", "polylog schema list")
}

func recordsByID(n *node) {
	n.cli("topic", "create", "sales", "-c", "confluent.value.schema.validation=true")
	n.exits(0, `"string"`, "schema register sales-key - --type avro")
	n.exits(0, orderV1, "schema register sales-value - --type avro")
	n.exits(0, `"a"={"id":1,"total":10}`, "produce sales -k = --key-schema latest --value-schema latest")
	n.exits(0, orderV2, "schema register sales-value - --type avro")
	n.submit("/produce", "name", "sales", "as", "schema", "key", `"b"`, "value", `{"id":2,"total":20,"note":"x"}`)
	n.exits(1, `{"id":"one"}`, "produce sales --value-schema sales-value", "does not match schema")
	// In a cluster, these refusals come after the barrier.
	n.exits(5, "\x00\x00\x00\x7f\x7f\x02", "produce sales", "schema 32639, which is not registered")
	_, answer := n.as("guest:guest").tryAPI("POST", "/api/exchanges/%2F/amq.default/publish",
		`{"routing_key":"sales","payload":"AAAAf38C","payload_encoding":"base64","properties":{}}`)
	n.contains(answer, "schema 32639, which is not registered")

	first, second := `{"id":1,"total":10}`, `{"total":20,"id":2,"note":"x"}`
	if got, want := n.cli("consume", "sales", "-e", "--decode", "-f", `%k=%v\n`), `"a"=`+first+"\n"+`"b"=`+second+"\n"; got != want {
		n.t.Errorf("consumed %q, want %q", got, want)
	}
	n.contains(n.cli("consume", "sales", "-e", "-f", "%v{hex} "), "0214 ", "28040278 ")
	n.eventually("the follower has both records", func() bool { return strings.Contains(n.page("/messages", "name", "sales"), second) })
	n.contains(n.page("/messages", "name", "sales", "one", "0/0", "find", "$.total<15"),
		first, `"a"`, "1 message.", "version 1 of sales-value")
}

func schemaFilesAsSaved(n *node) {
	text := strings.ReplaceAll(orderV1, ",", ",\r\n")
	wide := []byte{0xff, 0xfe}
	for _, unit := range utf16.Encode([]rune(text)) {
		wide = binary.LittleEndian.AppendUint16(wide, unit)
	}
	for _, content := range []string{orderV1, "\uFEFF" + text, string(wide)} {
		n.contains(n.cli("schema", "register", "saved", n.file("ORDER.AVSC", content)), "version 1 of saved")
	}
	n.exits(1, "\"caf\xe9\"", "schema register saved - --type avro", "not UTF-8")
}

func protobufWithReference(n *node) {
	n.exits(0, `syntax = "proto3"; message City { string name = 1; }`, "schema register city - --type protobuf")
	n.exits(0, `syntax = "proto3"; import "city.proto"; message First {} message Trip { City to = 1; }`,
		"schema register trips-value - --type protobuf --reference city.proto=city@1")
	n.exits(0, `{"to":{"name":"Oslo"}}`, "produce trips --value-schema latest --message Trip")
	n.exits(0, "plain\n\x00\x00\x00\x7f\x7f", "produce trips")
	n.exits(0, "", "consume trips -e --decode", `{"to":{"name":"Oslo"}}`+"\nplain\n", "offset 2 is not decoded")
}

func TestSchemaImport(t *testing.T) {
	t.Parallel()
	source, target, restored, other := single(t), follower(t), single(t), single(t)
	for _, step := range []struct{ stdin, commandLine string }{
		{`"long"`, "register gone - --type avro"},
		{`{"type":"enum","name":"Size","symbols":["S"]}`, "register z-size - --type avro"},
		{`{"type":"array","items":"Size"}`, "register a-sizes - --type avro -r Size=z-size"},
		{orderV1, "register orders-value - --type avro"},
		{orderV2, "register orders-value - --type avro"},
		{`"int"`, "register :.test:numbers - --type avro"},
		{"", "delete gone"},
		{"", "delete gone --permanent"},
		{"", "delete a-sizes"},
		{"", "delete z-size"},
		{"", "delete orders-value 1"},
		{"", "config --compatibility NONE"},
		{"", "config :.test: --normalize"},
		{"", "config orders-value --compatibility FULL --mode READONLY"},
	} {
		source.exits(0, step.stdin, "schema "+step.commandLine)
	}
	url := "http://" + source.Address("http", false) + "/v1/registry"
	target.contains(target.cli("schema", "import", url), "5 versions imported, 0 already present")
	source.exits(0, `"long"`, "schema register :.test:numbers - --type avro")
	target.contains(target.cli("schema", "import", url), "1 version imported, 5 already present")
	want := source.cli("schema", "export")
	restored.cli("schema", "import", source.file("all.json", want))
	for _, n := range []*node{target, restored} {
		if got := n.cli("schema", "export"); got != want {
			t.Errorf("the copy is\n%s\nand its source\n%s", got, want)
		}
	}

	// An id that means something else stops the import, and leaves the subjects usable.
	other.exits(0, `"int"`, "schema register mine - --type avro")
	other.exits(0, `"long"`, "schema register mine - --type avro")
	other.exits(5, "", "schema import "+url, "z-size, with id 2")
	other.contains(other.cli("schema", "get", "--id", "2"), "long")
	other.exits(0, `"int"`, "schema register z-size - --type avro")
	other.exits(5, "", "schema import "+url, "has id 2 in the source, but 1 here; nothing was changed")
}

func TestSchemaImportAgain(t *testing.T) {
	t.Parallel()
	source, target := single(t), single(t)
	address := "http://" + source.Address("http", false)
	target.exits(4, "", "schema import "+address, "a web page", "/v1/registry")
	source.exits(0, `"int"`, "schema register kept - --type avro")
	source.exits(0, `"long"`, "schema register gone - --type avro")
	source.cli("schema", "config", "kept", "--compatibility", "FULL")
	target.cli("schema", "import", address+"/v1/registry")
	source.exits(0, `"string"`, "schema register brief - --type avro")
	for _, step := range []string{
		"delete gone", "delete gone --permanent", "delete brief", "delete brief --permanent", "config kept --reset",
	} {
		source.exits(0, "", "schema "+step)
	}
	target.exits(0, "", "schema import "+address+"/v1/registry", "1 setting changed", "version 1 of gone is not in the source")
	target.exits(0, "", "schema config kept", "BACKWARD")
	target.exits(0, `"bytes"`, "schema register next - --type avro", "with id 4")
	if got := target.cli("schema", "export"); strings.Contains(got, "reserved") {
		t.Errorf("the temporary subject remains: %s", got)
	}
}

func TestSchemaImportConverges(t *testing.T) {
	t.Parallel()
	source, target := single(t), single(t)
	url := "http://" + source.Address("http", false) + "/v1/registry"
	send := func(method, path, body string) {
		t.Helper()
		if status, response := source.request("http", method, "/v1/registry"+path, body); status != 200 {
			t.Fatalf("%s %s: %d %s", method, path, status, response)
		}
	}
	change := func(steps ...string) {
		for _, step := range steps {
			commandLine, stdin, _ := strings.Cut(step, " < ")
			source.exits(0, stdin, "schema "+commandLine)
		}
	}
	converges := func(flags string) {
		t.Helper()
		target.exits(0, "", "schema import "+url+flags, "the registry is read-only")
		got, want := target.cli("schema", "export"), source.cli("schema", "export")
		if got != want || !strings.Contains(got, `"alias"`) || !strings.Contains(got, `"frozen"`) {
			t.Errorf("the copy is\n%s\nand its source\n%s", got, want)
		}
		target.exits(0, "", "schema import "+url+flags, "0 versions imported", "0 removed, 0 settings changed")
	}
	const frozen = `{"resourceId":"r","resourceName":"t","resourceNamespace":"n","associations":[{"subject":"fixed","lifecycle":"STRONG","frozen":true,"schema":{"schema":"\"%s\""}}]}`
	send("POST", "/associations", fmt.Sprintf(frozen, "float"))
	change(`register a-size - --type avro < {"type":"enum","name":"Size","symbols":["S"]}`,
		`register sizes - --type avro -r Size=a-size < {"type":"array","items":"Size"}`, `register kept - --type avro < "int"`,
		"config old --alias kept", "config :.empty: --compatibility NONE --mode READONLY",
		"config --compatibility FULL", "config --mode READONLY_OVERRIDE")
	converges("")
	change("config --mode READWRITE", "delete sizes", "delete sizes --permanent", "delete a-size", "delete a-size --permanent",
		"config old --reset", `register old - --type avro < "long"`, "config new --alias kept", "config --compatibility FORWARD")
	send("DELETE", "/associations/resources/r?cascadeLifecycle=true", "")
	send("POST", "/associations", fmt.Sprintf(frozen, "double"))
	change("config --mode READONLY")
	converges(" --prune")
}

// Another registry names its aliases only in its list of schemas.
func TestSchemaImportFindsForeignAliases(t *testing.T) {
	t.Parallel()
	responses := map[string]string{
		"/subjects": `["a"]`, "/subjects/a/versions": `[1]`, "/subjects/a/versions/1": `{"subject":"a","version":1,"id":1,"schema":"\"int\""}`,
		"/schemas": `[{"subject":"a","aliases":["b"]}]`, "/config/b": `{"alias":"a"}`,
	}
	source := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if responses[r.URL.Path] == "" {
			w.WriteHeader(http.StatusNotFound)
		}
		fmt.Fprint(w, cmp.Or(responses[r.URL.Path], `{"error_code":404,"message":"not found"}`))
	}))
	defer source.Close()
	n := single(t)
	n.cli("schema", "import", source.URL)
	n.contains(n.cli("schema", "get", "b"), "int")
}

func TestValidationInAContext(t *testing.T) {
	t.Parallel()
	n := single(t)
	n.exits(0, `"string"`, "schema register t-value - --type avro", "with id 1")
	n.exits(0, `"string"`, "schema register :.k:other - --type avro", "with id 1")
	n.exits(0, orderV1, "schema register :.k:t-value - --type avro", "with id 2")
	n.exits(0, `"int"`, "schema register second - --type avro", "with id 2")
	n.cli("topic", "create", "t", "-c", "confluent.value.schema.validation=true", "-c", "polylog.schema.validation=payload",
		"-c", "confluent.schema.validation.context.name=.k")
	n.exits(5, "\x00\x00\x00\x00\x01\x02a", "produce t", "not a version of the subject ':.k:t-value'")
	n.exits(5, "\x00\x00\x00\x00\x03\x02a", "produce t", "not registered in the context '.k'")
	n.exits(0, "\x00\x00\x00\x00\x02\x02\x04", "produce t")
	n.exits(0, `{"id":3,"total":4}`, "produce t --value-schema latest")
	n.exits(0, "", "consume t -e --decode", `{"id":1,"total":2}`, `{"id":3,"total":4}`)
	n.contains(n.page("/messages", "name", "t", "one", "0/0"), "total")
}

func TestSchemaIDInTwoContexts(t *testing.T) {
	t.Parallel()
	n := single(t)
	n.exits(0, orderV1, "schema register orders-value - --type avro")
	n.exits(0, `{"id":1,"total":2}`, "produce mix --value-schema orders-value")
	n.exits(0, `{"type":"record","name":"Z","fields":[{"name":"a","type":"int"},{"name":"b","type":"int"}]}`,
		"schema register :.k:mix-value - --type avro", "with id 1")
	n.exits(0, "", "consume mix -e --decode", "is not decoded: id 1 names different schemas")
	n.contains(n.page("/messages", "name", "mix", "one", "0/0"), "names different schemas")
	n.exits(5, `{"a":1,"b":2}`, "produce other --value-schema :.k:mix-value", "each context has its own ids")
	_, page := n.trySubmit("/produce", "name", "mix", "as", "schema", "schema", ":.k:mix-value", "value", `{"a":1,"b":2}`)
	n.contains(page, "in another context")
}

func TestSchemaMistakesAreExplained(t *testing.T) {
	t.Parallel()
	n := single(t)
	n.exits(0, `"int"`, "schema register c0-value - --type avro")
	n.exits(0, `"int"`, "schema check typo - --type avro", "the subject typo does not exist")
	n.cli("schema", "config", "al", "--alias", "c0-value")
	n.contains(n.page("/subject", "name", "al"), "c0-value")
	_, page := n.request("http", "GET", "/subject?name=c0-value&version=99", "", "Accept", "text/html")
	n.contains(page, "no version 99 of c0-value")
	n.cli("topic", "create", "c0", "-c", "confluent.value.schema.validation=true")
	n.exits(5, "x", "produce c0 -H __value_schema_id=text", "the byte 0x01")
}
