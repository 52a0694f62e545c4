package definitions_test

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/testkit/script"
)

// entryCase is one definition in the forms that the entry points take. In all of them NAME stands for a name
// that no other attempt uses.
type entryCase struct {
	title string
	// part and entry are the list and the entry of a definitions file. The entry is also the body for /api/.
	part, entry string
	// api and v1 are "METHOD path", or "" if there is no such route. v1Body defaults to the entry.
	api, v1, v1Body string
	// needs is a file that is imported first.
	needs string
}

func queueCase(title, fields string) entryCase {
	return entryCase{
		title: "queue, " + title, part: "queues", entry: `{"name":"NAME","vhost":"/",` + fields + `}`,
		api: "PUT /api/queues/%2F/NAME", v1: "PUT /v1/queues/NAME", v1Body: "{" + strings.ReplaceAll(fields, "auto_delete", "autoDelete") + "}",
	}
}

func exchangeCase(title, fields string) entryCase {
	return entryCase{
		title: "exchange, " + title, part: "exchanges", entry: `{"name":"NAME","vhost":"/","durable":true,` + fields + `}`,
		api: "PUT /api/exchanges/%2F/NAME", v1: "PUT /v1/exchanges/NAME", v1Body: `{"durable":true,` + fields + "}",
	}
}

func bindingCase(title, exchangeType, arguments string) entryCase {
	return entryCase{
		title:  "binding, " + title,
		part:   "bindings",
		entry:  `{"vhost":"/","source":"NAME","destination":"NAME","destination_type":"queue","arguments":` + arguments + `}`,
		api:    "POST /api/bindings/%2F/e/NAME/q/NAME",
		v1:     "POST /v1/bindings",
		v1Body: `{"source":"NAME","destination":"NAME","arguments":` + arguments + `}`,
		needs:  `{"exchanges":[{"vhost":"/","name":"NAME","type":"` + exchangeType + `"}],"queues":[{"vhost":"/","name":"NAME"}]}`,
	}
}

func policyCase(title, definition string) entryCase {
	fields := `"pattern":"^NAME$","definition":` + definition
	return entryCase{
		title: "policy, " + title, part: "policies", entry: `{"vhost":"/","name":"NAME",` + fields + `}`,
		api: "PUT /api/policies/%2F/NAME", v1: "PUT /v1/policies/NAME", v1Body: `{"applyTo":"all",` + fields + "}",
	}
}

func parameterCase(title, component, value string) entryCase {
	return entryCase{
		title: component + ", " + title,
		part:  "parameters",
		entry: `{"vhost":"/","component":"` + component + `","name":"NAME","value":` + value + `}`,
		api:   "PUT /api/parameters/" + component + "/%2F/NAME",
	}
}

func permissionCase(title, pattern string) entryCase {
	fields := `"configure":"","write":"","read":"` + pattern + `"`
	return entryCase{
		title:  "permission, " + title,
		part:   "permissions",
		entry:  `{"user":"NAME","vhost":"/",` + fields + `}`,
		needs:  `{"users":[{"name":"NAME"}]}`,
		api:    "PUT /api/permissions/%2F/NAME",
		v1:     "PUT /v1/users/NAME/permission",
		v1Body: `{"tenant":"/",` + fields + "}",
	}
}

func topicPermissionCase(title, pattern string) entryCase {
	return entryCase{
		title: "topic permission, " + title,
		part:  "topic_permissions",
		needs: `{"users":[{"name":"NAME"}]}`,
		entry: `{"user":"NAME","vhost":"/","exchange":"amq.topic","write":"","read":"` + pattern + `"}`,
		api:   "PUT /api/topic-permissions/%2F/NAME",
	}
}

func ruleCase(title, operation string) entryCase {
	entry := `{"principal":"NAME","operation":"` + operation + `","resource":"group","name":"g"}`
	return entryCase{title: "rule, " + title, part: "access_rules", entry: entry, v1: "POST /v1/rules", v1Body: "[" + entry + "]"}
}

// objectCase is a definition that RabbitMQ does not have. Its route under /v1/ is a PUT to folder.
func objectCase(title, part, fields, folder, v1Body string) entryCase {
	c := entryCase{title: part + ", " + title, part: part, entry: `{"name":"NAME",` + fields + `}`, v1Body: v1Body}
	if folder != "" {
		c.v1 = "PUT /v1/" + folder + "/NAME"
	}
	return c
}

func subscriptionCase(title, raw string) entryCase {
	fields := `"queue":"NAME","attributes":{"RawMessageDelivery":"` + raw + `"}`
	return entryCase{
		title: "subscription, " + title, part: "sns_subscriptions", entry: `{"topic":"NAME",` + fields + `}`,
		v1: "POST /v1/sns-topics/NAME/subscriptions", v1Body: "{" + fields + "}",
		needs: `{"sns_topics":[{"name":"NAME"}],"sqs_queues":[{"name":"NAME"}]}`,
	}
}

func healthRuleCase(title, code string) entryCase {
	entry := `{"kind":"queue","name":"NAME","mute":"` + code + `"}`
	return entryCase{title: "health rule, " + title, part: "health_rules", entry: entry, v1: "POST /v1/health/rules"}
}

func (c entryCase) after(file string) entryCase {
	c.needs = file
	return c
}

const aQueue = `{"queues":[{"vhost":"/","name":"NAME"}]}`

var entryCases = []entryCase{
	queueCase("valid", `"durable":true,"arguments":{"x-max-length":10}`),
	queueCase("with a dead-letter exchange", `"durable":true,"arguments":{"x-dead-letter-exchange":"elsewhere"}`),
	queueCase("text for a number", `"durable":true,"arguments":{"x-max-length":"ten"}`),
	queueCase("quorum and not durable", `"durable":false,"arguments":{"x-queue-type":"quorum"}`),
	queueCase("stream and not durable", `"durable":false,"arguments":{"x-queue-type":"stream"}`),
	queueCase("stream and auto-delete", `"durable":true,"auto_delete":true,"arguments":{"x-queue-type":"stream"}`),
	queueCase("exists with other arguments", `"durable":true,"arguments":{"x-max-length":10}`).after(aQueue),
	queueCase("exists, and text for a number", `"durable":true,"arguments":{"x-max-length":"ten"}`).after(aQueue),
	exchangeCase("valid", `"type":"topic"`),
	exchangeCase("misspelt type", `"type":"fanuot"`),
	exchangeCase("number for an alternate exchange", `"type":"topic","arguments":{"alternate-exchange":1}`),
	bindingCase("valid", "headers", `{"x-match":"any"}`),
	bindingCase("unknown x-match", "headers", `{"x-match":"some"}`),
	policyCase("valid", `{"max-length":10}`),
	policyCase("text for a number", `{"max-length":"ten"}`),
	policyCase("unknown setting", `{"max-length":10,"colour":"red"}`),
	parameterCase("valid", "shovel", `{"src-uri":"amqp://","src-queue":"NAME","dest-uri":"amqp://","dest-queue":"NAME-to","src-predeclared":true,"dest-predeclared":true}`),
	parameterCase("without a source", "shovel", `{"dest-uri":"amqp://","dest-queue":"NAME"}`),
	parameterCase("valid", "federation-upstream", `{"uri":"amqp://"}`),
	parameterCase("without a URI", "federation-upstream", `{}`),
	parameterCase("unknown component", "colour", `{}`),
	{title: "global parameter", part: "global_parameters", entry: `{"name":"NAME","value":1}`, api: "PUT /api/global-parameters/NAME"},
	{title: "user, valid", part: "users", entry: `{"name":"NAME","tags":["monitoring"]}`, api: "PUT /api/users/NAME", v1: "PUT /v1/users/NAME", v1Body: `{"tags":["monitoring"]}`},
	{title: "user, unusable hash", part: "users", entry: `{"name":"NAME","tags":[],"password_hash":"AAAA"}`, api: "PUT /api/users/NAME"},
	{title: "user, unknown limit", part: "users", entry: `{"name":"NAME","limits":{"max-colours":1}}`},
	{title: "vhost, valid", part: "vhosts", entry: `{"name":"NAME","description":"d"}`, api: "PUT /api/vhosts/NAME", v1: "PUT /v1/tenants/NAME"},
	{title: "vhost, unknown queue type", part: "vhosts", entry: `{"name":"NAME","default_queue_type":"quick"}`, api: "PUT /api/vhosts/NAME"},
	permissionCase("valid", "^a"),
	permissionCase("malformed pattern", "("),
	topicPermissionCase("valid", "^a"),
	topicPermissionCase("malformed pattern", "("),
	ruleCase("valid", "read"),
	ruleCase("unknown operation", "peek"),
	objectCase("valid", "topics", `"partitions":2,"config":{"retention.ms":"1000"}`, "topics", `{"partitions":2,"settings":{"retention.ms":"1000"}}`),
	objectCase("text for a number", "topics", `"config":{"retention.ms":"week"}`, "topics", `{"settings":{"retention.ms":"week"}}`),
	objectCase("valid", "sqs_queues", `"attributes":{"DelaySeconds":"5"}`, "queues", `{"type":"sqs","settings":{"DelaySeconds":"5"}}`),
	objectCase("out of range", "sqs_queues", `"attributes":{"DelaySeconds":"901"}`, "queues", `{"type":"sqs","settings":{"DelaySeconds":"901"}}`),
	objectCase("valid", "kinesis_streams", `"shards":1,"retention_hours":48`, "streams", `{"type":"kinesis","shards":1,"retentionHours":48}`),
	objectCase("out of range", "kinesis_streams", `"shards":1,"retention_hours":1`, "streams", `{"type":"kinesis","shards":1,"retentionHours":1}`),
	objectCase("valid", "sns_topics", `"attributes":{"DisplayName":"d"}`, "sns-topics", `{"attributes":{"DisplayName":"d"}}`),
	objectCase("unknown attribute", "sns_topics", `"attributes":{"Colour":"red"}`, "sns-topics", `{"attributes":{"Colour":"red"}}`),
	objectCase("valid", "redis_streams", `"groups":["g"]`, "", ""),
	objectCase("out of range", "redis_streams", `"idmp_duration":-1`, "", ""),
	objectCase("valid", "topic_configs", `"config":{"retention.ms":"-1"}`, "", "").after(aQueue),
	objectCase("without its object", "topic_configs", `"config":{"retention.ms":"-1"}`, "", ""),
	objectCase("without its object", "kafka_names", `"kafka_name":"other"`, "", ""),
	healthRuleCase("valid", "READER_BEHIND"),
	healthRuleCase("unknown code", "SLOW"),
	subscriptionCase("valid", "true"),
	subscriptionCase("no boolean", "maybe"),
	{title: "SQL, valid", part: "sql_statements", entry: "{\"statement\":\"CREATE TYPE `NAME` AS INT;\"}"},
	{title: "SQL, malformed", part: "sql_statements", entry: `{"statement":"CREATE NAME"}`},
}

// entryUsers may do everything, only what concerns names with the prefix, and everything but that.
const entryUsers = `{"users":[{"name":"administrator","password":"p","tags":["administrator"]},
	{"name":"restricted","password":"p","tags":["policymaker"]},{"name":"denied","password":"p","tags":["policymaker"]}],
"permissions":[{"user":"administrator","vhost":"/","configure":".*","write":".*","read":".*"},
	{"user":"restricted","vhost":"/","configure":"^team-","write":"^team-","read":"^team-"},
	{"user":"denied","vhost":"/","configure":".*","write":".*","read":".*"}],
"access_rules":[{"principal":"denied","permission":"deny","operation":"all","resource":"topic","pattern":"prefixed","name":"team-"}]}`

// TestEntryPoints records what each entry point answers to each kind of definition, and what it stores. The
// reviewer of a change of testdata/entry_points.md checks that it is intended.
func TestEntryPoints(t *testing.T) {
	t.Parallel()
	var got strings.Builder
	n := 0
	for cases := range slices.Chunk(entryCases, 13) { // a new server keeps the exports short
		m := start(t)
		m.ok(204, "POST", "/api/definitions", entryUsers)
		for _, c := range cases {
			fmt.Fprintf(&got, "\n## %s\n\n", c.title)
			for _, entryPoint := range []string{"AMQP", "/api/", "/v1/", "import", "dry run"} {
				var outcomes []string
				for _, user := range []string{"administrator", "restricted", "denied"} {
					n++
					if outcome := m.as(user, "p").attempt(c, entryPoint, fmt.Sprintf("team-%04d", n)); outcome != "" {
						outcomes = append(outcomes, user+": "+outcome)
					}
				}
				if outcomes != nil {
					fmt.Fprintf(&got, "- %s\n  - %s\n", entryPoint, strings.Join(outcomes, "\n  - "))
				}
			}
		}
	}
	script.Section(t, "testdata/entry_points.md", "outcomes", got.String())
}

// attempt sends a definition to an entry point. It returns the outcome and the entries that an export has gained,
// or "" if the entry point does not take such a definition.
func (m *managed) attempt(c entryCase, entryPoint, name string) string {
	named := strings.NewReplacer("NAME", name).Replace
	route, body := map[string]string{
		"/api/":   c.api,
		"/v1/":    c.v1,
		"import":  "POST /api/definitions?report=true",
		"dry run": "POST /api/compare-definitions",
	}[entryPoint], c.entry
	switch entryPoint {
	case "/v1/":
		body = cmp.Or(c.v1Body, c.entry)
	case "import", "dry run":
		body = `{"` + c.part + `":[` + c.entry + `]}`
		if m.user != "administrator" && c.title != entryCases[0].title {
			return "" // they are refused before the file is read
		}
	}
	if route == "" && (entryPoint != "AMQP" || !slices.Contains([]string{"queues", "exchanges", "bindings"}, c.part)) {
		return ""
	}
	guest := m.as("guest", "guest")
	var before []string
	if c.needs != "" {
		guest.ok(204, "POST", "/api/definitions", named(c.needs))
		before = guest.exportedWith(name)
	}
	var outcome string
	if method, path, isHTTP := strings.Cut(named(route), " "); isHTTP {
		outcome = summarize(m.do(method, path, named(body)))
	} else {
		outcome = m.declare(c.part, named(body))
	}
	for _, entry := range guest.exportedWith(name) {
		if !slices.Contains(before, entry) {
			outcome += "; stores " + entry
		}
	}
	return strings.ReplaceAll(outcome, name, "NAME")
}

// summarize returns a response's status, with its error or report.
func summarize(status int, body string) string {
	var last string // an import's report follows its progress
	for d := json.NewDecoder(strings.NewReader(body)); ; {
		var value json.RawMessage
		var compact bytes.Buffer
		if d.Decode(&value) != nil || json.Compact(&compact, value) != nil {
			break
		}
		last = compact.String()
	}
	if isReport := strings.Contains(last, `"failed":`); status/100 == 2 && !isReport {
		return strconv.Itoa(status)
	}
	return fmt.Sprintf("%d `%s`", status, last)
}

// exportedWith returns the entries of an export that contain a name, each after the name of its list.
func (m *managed) exportedWith(name string) (found []string) {
	var parts map[string]json.RawMessage
	if err := json.Unmarshal([]byte(m.ok(200, "GET", "/api/definitions", "")), &parts); err != nil {
		m.t.Fatal(err)
	}
	for _, part := range slices.Sorted(maps.Keys(parts)) {
		var entries []json.RawMessage
		_ = json.Unmarshal(parts[part], &entries) // the fields that are no lists have no entries
		for _, entry := range entries {
			if strings.Contains(string(entry), name) {
				found = append(found, fmt.Sprintf("%s `%s`", part, strings.ReplaceAll(string(entry), "`", "'")))
			}
		}
	}
	return found
}

// declare sends an entry of queues, exchanges or bindings over AMQP.
func (m *managed) declare(part, entry string) string {
	var x struct {
		Name, Type, Source, Destination string
		Durable                         bool
		AutoDelete                      bool `json:"auto_delete"`
		Arguments                       map[string]any
	}
	d := json.NewDecoder(strings.NewReader(entry))
	d.UseNumber()
	decodeErr := d.Decode(&x)
	args, tableErr := field.FromJSON(x.Arguments)
	nc, err := new(net.Dialer).DialContext(m.t.Context(), "tcp", m.amqp)
	if err = cmp.Or(decodeErr, tableErr, err); err != nil {
		m.t.Fatal(err)
	}
	c, err := client.Open(m.t.Context(), nc, &client.Login{Vhost: "/", User: m.user, Password: m.password})
	if err != nil {
		m.t.Fatal(err)
	}
	defer c.Abort()
	switch part {
	case "queues":
		err = c.Call(&wire.QueueDeclare{
			Queue:      []byte(x.Name),
			Durable:    x.Durable,
			AutoDelete: x.AutoDelete,
			Arguments:  args,
		}, &wire.QueueDeclareOk{})
	case "exchanges":
		err = c.Call(&wire.ExchangeDeclare{
			Exchange:  []byte(x.Name),
			Type:      []byte(x.Type),
			Durable:   x.Durable,
			Arguments: args,
		}, &wire.ExchangeDeclareOk{})
	default:
		err = c.Call(&wire.QueueBind{Queue: []byte(x.Destination), Exchange: []byte(x.Source), Arguments: args}, &wire.QueueBindOk{})
	}
	if err != nil {
		return "`" + err.Error() + "`"
	}
	return "ok"
}
