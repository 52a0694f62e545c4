package guardtest

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// schemaByteCost is what the registry may allocate for each byte of a schema, beyond byteCost.
// Other listeners only decode a request; the registry parses a schema into a tree, compiles it
// and prints it. This counts garbage too, up to 950 bytes per byte of Protobuf. The memory that is
// in use at one time is smaller, and is reserved: see schema.CompileMemory.
const schemaByteCost = 1024

// Every user who may enter a vhost may read its schemas. Lookups and compatibility checks use
// POST, but only read, and so does deleting the associations of a resource that has none.
var registryProtocol = protocol{
	name: "registry", auditedAs: "http", operations: registryOperations, answer: httpAnswer,
	refusal: httpProtocol.refusal, extraByteCost: schemaByteCost,
	open: regexp.MustCompile(`^(GET /|POST /compatibility/|DELETE /associations/|POST /subjects/[^/]*$)`),
}

// registryOperations returns the routes in reverse alphabetical order, so that a subject is
// registered before it is read, and is deleted last.
func registryOperations(n *node, user string) (all []operation) {
	login, bodies := basic(user, password), oversizedSchemas()
	for _, pattern := range slices.Backward(n.promised("registry")) {
		route := wildcard.ReplaceAllString(strings.ReplaceAll(pattern, "{subject}", n.or(topic)+"-value"), "1")
		const large = "2000000000"
		plain := schemaRequest("AVRO", `"string"`)
		op := operation{name: route, plain: httpRequest(route, login, plain), oversized: map[string][]byte{
			"names":   httpRequest(wildcard.ReplaceAllString(pattern, strings.Repeat("x", longText/5)), login, plain),
			"numbers": httpRequest(route+"?offset=1&limit="+large, login, `{"schema":"\"string\"","id":`+large+`,"version":`+large+`}`),
		}}
		op.unfinished = []byte(route + " HTTP/1.1\r\n" + login)
		if strings.HasPrefix(route, "P") { // PUT and POST
			op.unfinished = unfinished(httpRequest(route, login, "{"))
			for what, body := range bodies {
				op.oversized[what] = httpRequest(route, login, body)
			}
		}
		all = append(all, op)
	}
	return all
}

func schemaRequest(format, schema string) string {
	return fmt.Sprintf(`{"schemaType":%q,"schema":%q}`, format, schema)
}

// oversizedSchemas returns request bodies with a wide and a deep schema in each format, and one
// with many references. Each key describes its body.
func oversizedSchemas() map[string]string {
	list := func(format, separator string) string {
		items := make([]string, longList)
		for i := range items {
			items[i] = fmt.Sprintf(format, i+1)
		}
		return strings.Join(items, separator)
	}
	nested := func(before, innermost string) string {
		return strings.Repeat(before, longList) + innermost + strings.Repeat("}", longList)
	}
	return map[string]string{
		"Avro fields":      schemaRequest("AVRO", `{"type":"record","name":"R","fields":[`+list(`{"name":"f%d","type":"int"}`, ",")+`]}`),
		"Avro nesting":     schemaRequest("AVRO", nested(`{"type":"array","items":`, `"int"`)),
		"JSON properties":  schemaRequest("JSON", `{"properties":{`+list(`"f%d":{"type":"integer"}`, ",")+`}}`),
		"JSON nesting":     schemaRequest("JSON", nested(`{"items":`, "true")),
		"Protobuf fields":  schemaRequest("PROTOBUF", `syntax = "proto3"; message M {`+list("int32 f%d = %[1]d;", "\n")+"}"),
		"Protobuf nesting": schemaRequest("PROTOBUF", `syntax = "proto3"; `+nested("message M {", "")),
		"references":       `{"schema":"\"string\"","references":[` + list(`{"name":"r%d","subject":"s%[1]d","version":1}`, ",") + `]}`,
	}
}
